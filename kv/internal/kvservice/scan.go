package kvservice

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	"raftlab/kv"
	"raftlab/kv/internal/forward"
	"raftlab/kv/internal/rpcerror"
	"raftlab/kv/internal/scan"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Scan implements kvv1.KVServer.
func (s *Service) Scan(ctx context.Context, req *kvv1.ScanRequest) (*kvv1.ScanResponse, error) {
	resp, err := s.readPage(ctx, req)
	return resp, s.cfg.Errors.Status(err)
}

func (s *Service) readPage(ctx context.Context, req *kvv1.ScanRequest) (*kvv1.ScanResponse, error) {
	if err := cmp.Or(validateScan(req), ctx.Err()); err != nil {
		return nil, err
	}
	if token := req.GetPageToken(); len(token) > 0 {
		// Behind a load balancer, each page of a scan may arrive at a different node.
		if issuer := s.cfg.Forwarder.OtherMember(scan.Issuer(token)); issuer != nil && s.cfg.Forwarder.CanForward(ctx) {
			return s.forwardScan(ctx, issuer, req)
		}
		return s.cfg.Pager.NextPage(req)
	}

	// A get without a key just waits for the read barrier.
	if _, err := s.execute(ctx, kv.Command{Kind: kv.KindGet}, req.GetConsistency()); err != nil {
		return nil, err
	}
	view := s.cfg.Store.View()
	if view.State().Unloaded {
		return nil, rpcerror.ErrStoreUnloaded
	}
	return s.cfg.Pager.FirstPage(view, req), nil
}

// forwardScan fetches a page from the node that has pinned the scan's view.
func (s *Service) forwardScan(
	ctx context.Context, issuer *kvv1.Member, req *kvv1.ScanRequest,
) (*kvv1.ScanResponse, error) {
	if err := s.cfg.Errors.CheckCluster(ctx); err != nil {
		return nil, err
	}
	resp := &kvv1.ScanResponse{}
	call := forward.Call{Method: kvv1.KV_Scan_FullMethodName, Request: req, Response: resp}
	err := s.cfg.Forwarder.ToMember(ctx, issuer, call)
	if err == nil {
		return resp, nil
	}

	st, isStatus := status.FromError(err)
	if !isStatus {
		return nil, err
	}
	return nil, &rpcerror.Error{
		Code:    st.Code(),
		Applied: kvv1.Applied_APPLIED_NO,
		Message: fmt.Sprintf("node %d, which issued the page token: %s", issuer.GetId(), dial.DescribeError(err)),
	}
}
