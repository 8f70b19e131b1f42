package node

import (
	"context"
	"net"
	"net/http"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"raftlab/internal/dial"
	"raftlab/internal/process"
	"raftlab/kv/internal/httpapi"
	"raftlab/kv/internal/metering"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// newHTTPServer returns the server for the HTTP port. Its services wait longer for a leader than
// those of the client port.
func newHTTPServer(n *Node) *http.Server {
	kv := n.kv.WithLeaderWait(httpLeaderWait)
	cluster := n.newClusterService(httpLeaderWait)

	mux := http.NewServeMux()
	httpapi.RegisterService(mux, metering.WithReservations(kvv1.KV_ServiceDesc, n.store), kv)
	httpapi.RegisterService(mux, metering.WithReservations(clusterv1.Cluster_ServiceDesc, n.store), cluster)
	httpapi.RegisterService(mux, metering.WithReservations(grpc_health_v1.Health_ServiceDesc, n.store), n.health)

	handler := withGRPCContext(httpapi.HandleKeys(kv, mux))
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
