package node

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"

	"raftlab/internal/process"
	"raftlab/kv/internal/httpapi"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

const metricsPath = "/metrics"

// newDebugServer returns the server for the debug port. It serves pprof and Prometheus metrics over
// HTTP/1.1, and the Lab service over both gRPC and HTTP/JSON. With TLS, everything except the
// metrics requires an administrator certificate.
func newDebugServer(n *Node) *http.Server {
	lab := labService{n: n}
	grpcServer := grpc.NewServer(serverOptions(n.cfg, process.MaxDebugRequestSize)...)
	labv1.RegisterLabServer(grpcServer, lab)

	mux := http.NewServeMux()
	httpapi.RegisterService(mux, &labv1.Lab_ServiceDesc, lab)
	mux.Handle(metricsPath, promhttp.HandlerFor(newRegistry(n), promhttp.HandlerOpts{}))
	acceptsHost := hostFilter(n.cfg, n.certificate, n.listeners.debug)
	return secureHTTP(n.certificate, false, process.DebugServer(grpcServer, mux, acceptsHost))
}

// labService implements raftlab.lab.v1.Lab.
type labService struct {
	labv1.UnimplementedLabServer

	n *Node
}

// Usage implements labv1.LabServer.
func (labService) Usage(_ context.Context, req *labv1.UsageRequest) (*labv1.UsageResponse, error) {
	return process.Usage(req), nil
}
