package main

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"raftlab/bench/target"
)

// JetStream error codes that nats.go does not define.
const (
	natsAccountFull     jetstream.ErrorCode = 10002
	natsServerFull      jetstream.ErrorCode = 10023
	natsMemoryFull      jetstream.ErrorCode = 10028
	natsStorageFull     jetstream.ErrorCode = 10047
	natsMessageTooLarge jetstream.ErrorCode = 10054
	natsStoreFailed     jetstream.ErrorCode = 10077
)

// classifyError marks an error as permanent if retrying cannot fix it, and adds advice on what to
// do instead.
func (c *natsClient) classifyError(err error) error {
	if err == nil {
		return nil
	}
	var code jetstream.ErrorCode
	if rejection, ok := errors.AsType[*jetstream.APIError](err); ok {
		if rejection.Code == http.StatusTooManyRequests {
			return target.Overloaded(err, 0)
		}
		code = rejection.ErrorCode
	}
	var advice string
	switch {
	case isNATSAuthError(err):
		advice = "NATS requires valid credentials: " + natsCredentialsHint
	case errors.Is(err, natsgo.ErrPermissionViolation):
		advice = "the user must be permitted to publish to " + bucketSubjects + "> and $JS.API.>, " +
			"and to subscribe to _INBOX.>"
	case isCertificateError(err), errors.Is(err, natsgo.ErrSecureConnWanted):
		advice = "TLS failed: check --tls-ca, --tls-cert and --tls-key, or NATS_CA, NATS_CERT and NATS_KEY"
	case errors.Is(err, jetstream.ErrStreamNotFound):
		advice = fmt.Sprintf("there is no bucket %s: create it with `nats kv add %s --replicas 3`", bucket, bucket)
	case code == natsMessageTooLarge:
		advice = "a value exceeds the bucket's maximum value size: use smaller values, or raise that limit"
	case code == natsStoreFailed && strings.Contains(err.Error(), "maximum bytes"):
		advice = "the bucket is full: lower keys or value-size, or raise the bucket's maximum size"
	case code == natsAccountFull:
		advice = "the account's storage is full: lower keys or value-size, or raise the account's JetStream limits"
	case code == natsServerFull, code == natsMemoryFull, code == natsStorageFull:
		advice = "the server's storage is full: lower keys or value-size, or raise max_file_store or max_memory_store"
	default:
		return err
	}
	return target.Permanent(fmt.Errorf("%s (%w)", advice, err))
}

// isCertificateError reports whether a TLS handshake failed. It inspects the message, because an
// alert from the server has no exported type.
func isCertificateError(err error) bool {
	return strings.Contains(err.Error(), "x509: ") || strings.Contains(err.Error(), "remote error: tls: ")
}
