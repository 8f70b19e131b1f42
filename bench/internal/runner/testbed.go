package runner

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/builtin"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
)

// startTimeout is how long a trial's cluster may take to be ready.
const startTimeout = 30 * time.Second

// testbed has the servers that a trial measures, and the ways to watch them. Maps are by the name of a process.
type testbed struct {
	runner  *runner
	variant experiment.Variant

	system  *driver.Driver
	nodes   *cluster.Cluster
	observe builtin.ObserveFunc // nil if the nodes tell nothing

	generatorConn *grpc.ClientConn  // to a generator elsewhere
	pids          map[string]int    // processes that /proc tells about
	pprof         map[string]string // addresses of profiles
	selfName      string            // name of this process; "" if it takes no part in the trial

	closers []func() error
}

func (b *testbed) targetOptions(read string) driver.Options {
	s := &b.variant.Settings
	o := s.Client
	o.Read, o.Node = read, s.Node
	o.Endpoints, o.Certificate, o.SystemSettings = b.nodes.Endpoints(), b.nodes.Certificate(), s.SystemSettings()
	o.External = s.Cluster.Topology == cluster.External
	for _, n := range b.nodes.Nodes() {
		if local := n.Local(); local != nil {
			o.LocalNodes = append(o.LocalNodes, local)
		}
	}
	return o
}

// cancelOnServerExit returns a context that ends when a server does, with the reason as its cause. With planned events, which
// may end servers, it ends with ctx.
func (b *testbed) cancelOnServerExit(ctx context.Context, planned bool) (context.Context, func()) {
	alive, end := context.WithCancelCause(ctx)
	if !planned {
		for _, n := range b.nodes.Nodes() {
			go func() {
				select {
				case <-n.Done():
					end(n.ExitError())
				case <-alive.Done():
				}
			}()
		}
	}
	return alive, func() { end(nil) }
}

// close stops everything in reverse order. It may be called again.
func (b *testbed) close() error {
	var errs []error
	for n := len(b.closers); n > 0; n = len(b.closers) { // some add others
		c := b.closers[n-1]
		b.closers = b.closers[:n-1]
		errs = append(errs, c())
	}
	return errors.Join(errs...)
}
