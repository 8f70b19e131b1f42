package node

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"

	"raftlab/internal/process"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

const metricsPath = "/metrics"

// newDebugServer serves pprof and metrics by HTTP/1.1, and the Lab service by gRPC and as JSON. With
// TLS all but the metrics are for administrators.
func newDebugServer(n *Node) *http.Server {
	lab := grpc.NewServer(serverOptions(n.cfg, process.MaxDebugRequestSize)...)
	labv1.RegisterLabServer(lab, labService{n: n})
	mux := http.NewServeMux()
	serveJSON(mux, &labv1.Lab_ServiceDesc, labService{n: n})
	mux.Handle(metricsPath, promhttp.HandlerFor(newRegistry(n), promhttp.HandlerOpts{}))
	return secureHTTP(n.certificate, false, process.DebugServer(lab, mux, n.knownHosts(n.debugListener)))
}

// labService serves raftlab.lab.v1.Lab.
type labService struct {
	labv1.UnimplementedLabServer

	n *Node
}

// Usage implements Lab.
func (labService) Usage(_ context.Context, req *labv1.UsageRequest) (*labv1.UsageResponse, error) {
	return process.Usage(req), nil
}
