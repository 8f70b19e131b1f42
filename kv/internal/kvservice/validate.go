package kvservice

import (
	"raftlab/kv"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// maxOperations limits the operations in a batch or stream message. A limit on bytes isn't enough,
// because a decoded operation takes many times its encoded size.
const maxOperations = 1 << 16

// validateItem rejects a key and value that are too large for the store or a snapshot.
func validateItem(key, value []byte) error {
	if err := validateKey(key); err != nil {
		return err
	}
	if size := len(key) + len(value); size > kv.MaxItemSize {
		return rpcerror.Invalidf("key and value of %d bytes exceed the limit of %d bytes", size, kv.MaxItemSize)
	}
	return nil
}

func validateKey(key []byte) error {
	switch {
	case len(key) == 0:
		return rpcerror.Invalidf("key is empty; it must have at least 1 byte")
	case len(key) > kv.MaxKeySize:
		return rpcerror.Invalidf("key of %d bytes exceeds the limit of %d bytes", len(key), kv.MaxKeySize)
	}
	return nil
}

func validateOperationCount(count int) error {
	if count > maxOperations {
		return rpcerror.Invalidf("operations has %d elements, more than the limit of %d", count, maxOperations)
	}
	return nil
}

func validateConsistency(consistency kvv1.Consistency) error {
	if _, known := kvv1.Consistency_name[int32(consistency)]; !known {
		return rpcerror.Invalidf("consistency %d is not one of linearizable (1), stale (2), lease (3)", consistency)
	}
	return nil
}

func validateScan(req *kvv1.ScanRequest) error {
	hasRange := len(req.GetStart()) > 0 || len(req.GetEnd()) > 0
	if len(req.GetPrefix()) > 0 && hasRange {
		return rpcerror.Invalidf("prefix %q cannot be combined with start or end", req.GetPrefix())
	}
	bounds := []struct {
		name string
		key  []byte
	}{
		{name: "prefix", key: req.GetPrefix()},
		{name: "start", key: req.GetStart()},
		{name: "end", key: req.GetEnd()},
	}
	for _, bound := range bounds {
		if len(bound.key) > kv.MaxKeySize {
			return rpcerror.Invalidf("%s of %d bytes exceeds the limit of %d bytes", bound.name, len(bound.key), kv.MaxKeySize)
		}
	}
	if req.GetStopAtLimit() && req.GetLimit() == 0 {
		return rpcerror.Invalidf("stop_at_limit requires a limit of at least 1")
	}
	if req.GetRenew() && len(req.GetPageToken()) == 0 {
		return rpcerror.Invalidf("renew requires a page_token")
	}
	return validateConsistency(req.GetConsistency())
}

// toCommand validates an operation and converts it to a command, which shares its key and values.
// It ignores the operation's session; see toSessionCommand.
func toCommand(op *kvv1.Operation) (kv.Command, error) {
	var kind kv.Kind
	switch op.GetKind() {
	case kvv1.OperationKind_OPERATION_KIND_PUT:
		kind = kv.KindPut
	case kvv1.OperationKind_OPERATION_KIND_GET:
		kind = kv.KindGet
	case kvv1.OperationKind_OPERATION_KIND_DELETE:
		kind = kv.KindDelete
	case kvv1.OperationKind_OPERATION_KIND_COMPARE_AND_SWAP:
		kind = kv.KindCompareAndSwap
	default:
		return kv.Command{}, rpcerror.Invalidf("kind %d is not one of put (1), get (2), delete (3), compare-and-swap (4)",
			op.GetKind())
	}
	if err := validateItem(op.GetKey(), op.GetValue()); err != nil {
		return kv.Command{}, err
	}
	if err := validateConsistency(op.GetConsistency()); err != nil {
		return kv.Command{}, err
	}
	return kv.Command{
		Kind:         kind,
		Key:          op.GetKey(),
		Value:        op.GetValue(),
		Expect:       op.GetExpect(),
		ExpectAbsent: op.GetExpectAbsent(),
	}, nil
}

// toBatchCommand validates the operations of a Batch request and converts them to a single command.
func toBatchCommand(ops []*kvv1.Operation) (kv.Command, error) {
	if len(ops) == 0 {
		return kv.Command{}, rpcerror.Invalidf("operations is empty; a batch must have at least 1")
	}
	if err := validateOperationCount(len(ops)); err != nil {
		return kv.Command{}, err
	}
	steps := make([]kv.Command, len(ops))
	for i, op := range ops {
		step, err := toCommand(op)
		if err != nil {
			return kv.Command{}, rpcerror.Invalidf("operations[%d]: %v", i, err)
		}
		steps[i] = step
	}
	return kv.Command{Kind: kv.KindBatch, Steps: steps}, nil
}
