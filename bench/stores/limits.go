package main

import (
	"fmt"
	"strings"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// exceedsMessageLimit reports whether a gRPC server rejected a request because of its size.
func exceedsMessageLimit(err error) bool {
	return err != nil && strings.Contains(err.Error(), "message larger than max")
}

// valueTooLarge explains the error of a put that exceeds the limit of the named setting. It suggests a
// limit in whole MiB that leaves room for the key and the framing.
func valueTooLarge(err error, value []byte, name string, limit setting.Size) error {
	const (
		overhead = 64 << 10
		step     = 1 << 20
	)
	size := setting.Size(len(value))
	suggested := (size + overhead + step - 1) / step * step
	return target.Permanent(fmt.Errorf("a value of %s exceeds %s=%s: use smaller values, or add --set %s=%s (%w)",
		size, name, limit, name, suggested, err))
}
