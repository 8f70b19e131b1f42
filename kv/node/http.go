package node

import (
	"context"
	"net"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	"raftlab/internal/process"
	"raftlab/kv/internal/httpapi"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/metering"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// newHTTPServer returns the server for the HTTP port. It takes copies of the client port's
// services, because it makes them wait longer for a leader.
func newHTTPServer(n *Node, kv kvService) *http.Server {
	kv.leaderWait = httpLeaderWait
	cluster := n.newClusterService(httpLeaderWait)

	mux := http.NewServeMux()
	httpapi.RegisterService(mux, metering.WithReservations(kvv1.KV_ServiceDesc, n.store), &kv)
	httpapi.RegisterService(mux, metering.WithReservations(clusterv1.Cluster_ServiceDesc, n.store), cluster)
	httpapi.RegisterService(mux, metering.WithReservations(grpc_health_v1.Health_ServiceDesc, n.store), n.health)

	handler := withGRPCContext(httpapi.HandleKeys(&kv, mux))
	handler = metering.WithBufferedBody(int64(n.cfg.MaxRequestSize), handler)
	handler = process.RejectCrossOrigin(hostFilter(n.cfg, n.certificate, n.listeners.http), handler)

	var protocols http.Protocols
	protocols.SetHTTP1(true)
	return secureHTTP(n.certificate, n.cfg.ClientAuth == clientAuthOff, &http.Server{
		Handler:           handler,
		Protocols:         &protocols,
		ReadHeaderTimeout: handshakeTimeout,
		IdleTimeout:       clientIdleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return peer.NewContext(ctx, &peer.Peer{Addr: conn.RemoteAddr()}) // as gRPC does
		},
	})
}

// withGRPCContext adds the client's TLS identity and the cluster header to the request's context,
// where the services expect to find them.
func withGRPCContext(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p, ok := peer.FromContext(r.Context()); ok && r.TLS != nil {
			withTLS := &peer.Peer{Addr: p.Addr, AuthInfo: credentials.TLSInfo{State: *r.TLS}}
			r = r.WithContext(peer.NewContext(r.Context(), withTLS))
		}
		if cluster := r.Header.Get(dial.ClusterHeader); cluster != "" {
			r = r.WithContext(metadata.NewIncomingContext(r.Context(), metadata.Pairs(dial.ClusterHeader, cluster)))
		}
		next.ServeHTTP(w, r)
	})
}

// ReadValue implements httpapi.KeyStore.
func (s *kvService) ReadValue(ctx context.Context, key []byte) ([]byte, error) {
	flight := inflight.FromContext(ctx)
	reserved, err := flight.ReserveResponse(ctx, inflight.UnlessSmall(int64(s.store.ValueSize(key))))
	if err != nil {
		return nil, s.errors.Status(err)
	}
	resp, err := s.Get(ctx, &kvv1.GetRequest{Key: key})
	if err == nil && !resp.GetFound() {
		err = status.Error(codes.NotFound, "the key does not exist")
	}
	reserved.Resize(inflight.UnlessSmall(int64(len(resp.GetValue()))))
	flight.Send(reserved)
	return resp.GetValue(), err
}
