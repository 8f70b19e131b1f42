package builtin

import (
	"context"

	"raftlab/bench/internal/load"
	"raftlab/internal/h2"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// isRead reports whether an operation is a get or a scan.
func isRead(op *load.Op) bool { return op.Kind == load.Get || op.Kind == load.Scan }

func newScanRequest(op *load.Op) *kvv1.ScanRequest {
	return &kvv1.ScanRequest{Start: op.Key, End: op.Range.End, Limit: uint32(op.Range.Limit), StopAtLimit: true}
}

// scan carries out a scan with as many calls of the Scan RPC as the node's page size requires.
func (c *unaryCaller) scan(ctx context.Context, conn *h2.Client, op *load.Op) load.Result {
	req := newScanRequest(op)
	req.Consistency = c.read.Consistency()
	scanned := 0
	for {
		resp := &kvv1.ScanResponse{}
		if err := conn.Invoke(ctx, kvv1.KV_Scan_FullMethodName, req, resp); err != nil {
			return load.Result{Err: err}
		}
		scanned += len(resp.GetItems())
		if scanned >= op.Range.Limit || len(resp.GetNextPageToken()) == 0 {
			return load.Result{Scanned: scanned}
		}
		req.PageToken = resp.GetNextPageToken()
		req.Limit = uint32(op.Range.Limit - scanned)
	}
}

// scan uses the iterator of the Go client, which sends unary RPCs even with calls=batched.
func (c *goClient) scan(ctx context.Context, op *load.Op) load.Result {
	scanned := 0
	for _, err := range c.kv.Scan(ctx, newScanRequest(op), c.cfg.ReadMode) {
		if err != nil {
			return load.Result{Err: err}
		}
		scanned++
	}
	return load.Result{Scanned: scanned}
}
