package explain_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/testutil"
)

func TestNoChangeRisksAnOversizedMessage(t *testing.T) {
	testutil.SkipIfShort(t)
	const small = "chunking=none append-size=1MiB"
	for _, tt := range []struct{ flags, change, want string }{
		{flags: small, change: "append-size=4MiB", want: "append-size=2MiB"},
		{flags: small, change: "append-size=auto", want: "append-size=2MiB"},
		{flags: small + " max-message-size@3=3MiB", change: "append-size=4MiB", want: "append-size=1536KiB"},
		{flags: small, change: "append-size=4MiB max-message-size=16MiB", want: "append-size=4MiB max-message-size=16MiB"},
		{flags: small, change: "max-message-size=1MiB"},
		{flags: "append-size=1MiB", change: "append-size=4MiB", want: "append-size=4MiB"},
		{flags: "append-size=1MiB", change: "chunking=none", want: "chunking=none"},
		{flags: "append-size=1MiB", change: "append-size=4MiB chunking=none", want: "append-size=2MiB chunking=none"},
		{flags: "append-size=3MiB", change: "chunking=none"},
		{flags: "append-size=3MiB", change: "chunking=raft"},
		{flags: "chunking=none", change: "max-message-size=16MiB", want: "append-size=8MiB max-message-size=16MiB"},
		{flags: "chunking=none", change: "batching=none", want: "batching=none"},
		{
			flags: "preset=hashicorp-raft transport=grpc value-size=5MiB", change: "max-message-size=16MiB",
			want: "MaxAppendEntries=3 max-message-size=16MiB",
		},
		{flags: "preset=etcd-raft", change: "MaxSizePerMsg=4MiB", want: "MaxSizePerMsg=2MiB"},
		{flags: "preset=openraft-0.9", change: "append-count=1200", want: "append-count=1200"},
		{flags: "preset=openraft-0.9 value-size=8KiB", change: "append-count=1200"},
		{flags: "preset=openraft-0.9 value-size=32KiB", change: "max-message-size=16MiB", want: "max-message-size=16MiB"},
		{flags: "preset=openraft-0.9 value-size=64KiB", change: "max-message-size=16MiB"},
		{flags: "preset=openraft-0.9 events=join+at+1ms", change: "chunk-size=12MiB"},
		{flags: "preset=openraft-0.9 events=join+at+1ms", change: "chunk-size=4MiB"},
		{flags: "preset=ratis events=join+at+1ms", change: "chunk-size=64MiB"},
		{flags: "preset=ratis events=join+at+1ms", change: "chunk-size=32MiB", want: "chunk-size=32MiB"},
	} {
		var change experiment.Change
		for flag := range strings.FieldsSeq(tt.change) {
			key, value, _ := strings.Cut(flag, "=")
			change.Fields = append(change.Fields, param.Field{Name: key, Value: value})
		}
		var tried []string
		if m, ids := runnerFor(t, tt.flags).Matrix.WithChanges([]experiment.Change{change}); ids[0] != "" {
			for _, f := range param.Sorted(m.Variant(ids[0]).Params) {
				tried = append(tried, f.Flag())
			}
		}
		slices.Sort(tried)
		assert.Equal(t, tt.want, strings.Join(tried, " "), "%s with %s", tt.change, tt.flags)
	}
}
