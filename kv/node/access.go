package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/reflection/grpc_reflection_v1alpha"

	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport/auth"
)

// openToClients lists the paths that need no administrator's certificate; a path with a slash at
// the end includes all below it. New methods of the Cluster service need an administrator until
// they are listed here. Without TLS everybody may call everything.
var openToClients = []string{
	"/" + kvv1.KV_ServiceDesc.ServiceName + "/",
	"/" + grpc_health_v1.Health_ServiceDesc.ServiceName + "/",
	"/" + grpc_reflection_v1.ServerReflection_ServiceDesc.ServiceName + "/",
	"/" + grpc_reflection_v1alpha.ServerReflection_ServiceDesc.ServiceName + "/",
	clusterv1.Cluster_Describe_FullMethodName,
	clusterv1.Cluster_Status_FullMethodName,
	keysPath,
	metricsPath,
}

// permitted reports whether a caller may use a path. A node may also add itself, which is how it announces new
// addresses. req is nil if it is not known yet.
func permitted(caller auth.Identity, path string, req any) bool {
	for _, open := range openToClients {
		if path == open || strings.HasSuffix(open, "/") && strings.HasPrefix(path, open) {
			return true
		}
	}
	added, _ := req.(*clusterv1.AddLearnerRequest)
	return caller.Admin || caller.NodeID == auth.AnyNode || caller.CanActAs(added.GetId())
}

// authorize returns an error if the caller needs to be an administrator for a path.
func authorize(caller auth.Identity, path string, req any) error {
	if permitted(caller, path, req) {
		return nil
	}
	return errorTranslator{}.toStatus(&clientError{
		code: codes.PermissionDenied, applied: kvv1.Applied_APPLIED_NO,
		text: fmt.Sprintf("%s may not call %s: it needs the certificate of an administrator (%s)", caller, path,
			auth.AdminURI),
	})
}

// clientAccess returns the options that secure the client port.
func clientAccess(cfg Config, certificate *auth.Certificate) []grpc.ServerOption {
	if certificate == nil {
		return nil
	}
	return append(certificate.ServerOptions(cfg.ClientAuth == clientAuthOff, nil),
		grpc.ChainUnaryInterceptor(func(
			ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
		) (any, error) {
			if err := authorize(auth.IdentityFromContext(ctx), info.FullMethod, req); err != nil {
				return nil, err
			}
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(
			srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler,
		) error {
			if err := authorize(auth.IdentityFromContext(ss.Context()), info.FullMethod, nil); err != nil {
				return err
			}
			return handler(srv, ss)
		}))
}

// secureHTTP gives a server TLS and the same rules, if there is a certificate.
func secureHTTP(certificate *auth.Certificate, anonymous bool, s *http.Server) *http.Server {
	if certificate == nil {
		return s
	}
	s.TLSConfig = certificate.ServerTLSConfig(anonymous, nil)
	next := s.Handler
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := authorize(auth.IdentityFromTLS(r.TLS), r.URL.Path, nil); err != nil {
			writeError(w, r, err)
			return
		}
		next.ServeHTTP(w, r)
	})
	return s
}

// knownHosts returns whether a host name in requests to l can be this node's: names in its settings
// and, unless l is on loopback, names of private networks, as those of Kubernetes services. With
// TLS all are known, because the certificate doesn't fit the name of a website.
func (n *Node) knownHosts(l net.Listener) func(host string) bool {
	own := map[string]bool{}
	c := n.cfg
	for _, address := range []string{c.Addr, c.PeerAddr, c.Advertise, c.AdvertisePeer, c.DebugAddr, c.HTTPAddr} {
		own[strings.ToLower((&url.URL{Host: address}).Hostname())] = true
	}
	bound, ok := l.Addr().(*net.TCPAddr)
	local := ok && bound.IP.IsLoopback()
	return func(host string) bool {
		dot := strings.LastIndex(host, ".")
		private := dot < 0 || slices.Contains([]string{".svc", ".local", ".internal"}, host[dot:])
		return n.certificate != nil || own[host] || private && !local
	}
}

// nodesOnly admits callers to the peer port.
func nodesOnly(caller auth.Identity) error {
	if caller.NodeID == 0 {
		return fmt.Errorf("%s is no node: the peer port is for nodes", caller)
	}
	return nil
}

// loadCertificate reads the certificate of the node; nil without TLS.
func loadCertificate(cfg Config, log *slog.Logger) (*auth.Certificate, error) {
	certificate, err := auth.Load(cfg.tlsFiles(), log)
	if err != nil || certificate == nil {
		return nil, err
	}
	if identity := certificate.Identity(); !identity.CanActAs(cfg.ID) {
		return nil, setting.Errorf("tls-cert", cfg.TLSCert, "is of %s, not of node %d (%s)", identity, cfg.ID,
			auth.NodeURI(cfg.ID))
	}
	return certificate, nil
}

// checkExposed refuses a port that other machines reach without TLS.
func (c Config) checkExposed(field, addr string, l net.Listener) error {
	bound, ok := l.Addr().(*net.TCPAddr)
	if !ok || bound.IP.IsLoopback() || c.tlsFiles() != (auth.Files{}) {
		return nil
	}
	problem := "can be reached by other machines and has no TLS: " +
		"set tls-cert, tls-key and tls-ca (raftkv certs makes them)"
	switch {
	case field == "debug-addr":
	case c.Insecure:
		return nil
	default:
		problem += ", or insecure"
	}
	return setting.Errorf(field, addr, "%s", problem)
}
