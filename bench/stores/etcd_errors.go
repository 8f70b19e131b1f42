package main

import (
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"

	"raftlab/bench/target"
)

// classifyError marks an error as permanent if retrying cannot fix it, and adds advice on what to
// do instead.
func (c *etcdClient) classifyError(err error) error {
	var advice string
	switch {
	case err == nil:
		return nil
	case isEtcdError(err, rpctypes.ErrGRPCUserEmpty):
		advice = "etcd requires a user: " + etcdCredentialsHint
	case isEtcdError(err, rpctypes.ErrGRPCAuthFailed):
		advice = "etcd rejected the user or the password: " + etcdCredentialsHint
	case isEtcdError(err, rpctypes.ErrGRPCPermissionDenied):
		advice = "the user's roles must permit reading and writing the run's keys: " +
			"grant that with `etcdctl role grant-permission ROLE --prefix readwrite ''`"
	case isEtcdError(err, rpctypes.ErrGRPCNoSpace) && c.connection.External:
		advice = "etcd has reached its quota: free space with `etcdctl compact REVISION` and " +
			"`etcdctl defrag --cluster`, and then run `etcdctl alarm disarm`"
	case isEtcdError(err, rpctypes.ErrGRPCNoSpace):
		advice = fmt.Sprintf("etcd keeps every revision and has reached its quota of %s: lower --duration, "+
			"value-size or rate", etcdQuota)
	case isCertificateError(err):
		advice = "TLS failed: check cacert, cert and key, or ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY"
	default:
		return err
	}
	return target.Permanent(fmt.Errorf("%s (%w)", advice, err))
}

// isCertificateError reports whether a TLS handshake failed. It inspects the message, because a
// gRPC status retains nothing else of the cause.
func isCertificateError(err error) bool {
	return strings.Contains(err.Error(), "x509: ") || strings.Contains(err.Error(), "remote error: tls: ")
}

// isEtcdError reports whether err is the given error of etcd. It compares messages, because etcd's
// gRPC proxy preserves the message of an error but not its code.
func isEtcdError(err, known error) bool {
	return err != nil && strings.HasSuffix(err.Error(), status.Convert(known).Message())
}
