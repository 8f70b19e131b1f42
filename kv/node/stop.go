package node

import (
	"context"
	"errors"
	"time"
)

// failureGrace is how long a node may take to stop after a fatal error.
const failureGrace = 5 * time.Second

// Stop stops the node without losing an acknowledgement. Health reports NOT_SERVING, the
// node transfers leadership and answers requests in progress, and then it closes the ports.
// If ctx ends first, Stop skips the remaining steps. It returns the node's fatal error, if
// any. Later calls wait for the same end.
func (n *Node) Stop(ctx context.Context) error {
	n.stopOnce.Do(func() {
		if n.started.CompareAndSwap(false, true) {
			n.shutdown(ctx, false)
			close(n.done)
			return
		}
		n.stopping <- ctx
	})
	<-n.done
	return n.err
}

// Done returns a channel that is closed when the node has stopped, by Stop or after a fatal
// error.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns the fatal error that stopped the node. It returns nil before Done, and after
// a normal Stop.
func (n *Node) Err() error {
	select {
	case <-n.done:
		return n.err
	default:
		return nil
	}
}

// fail stops the node after a fatal error. Only the first error counts.
func (n *Node) fail(err error) {
	select {
	case n.failed <- err:
	default:
	}
}

// watch runs from Start until the node has stopped.
func (n *Node) watch() {
	defer close(n.done)
	select {
	case ctx := <-n.stopping:
		n.shutdown(ctx, true)
		return
	case err := <-n.failed:
		n.err = err
	case <-n.replica.Done():
		n.err = n.replica.Err()
	}
	n.log.Error("ending", "error", n.err)
	ctx, cancel := context.WithTimeout(context.Background(), failureGrace)
	defer cancel()
	n.shutdown(ctx, true)
}

// shutdown stops accepting requests first, then completes those in progress, then closes
// the parts.
func (n *Node) shutdown(ctx context.Context, running bool) {
	n.log.Info("stopping")
	n.health.Shutdown()
	if n.disk != nil {
		defer context.AfterFunc(ctx, n.disk.StopWaitingForSpace)()
	}
	if running {
		// Transfers leadership, answers proposed commands and refuses the others.
		if err := n.replica.Stop(ctx); err != nil {
			n.log.Warn("replica stopped early", "error", err)
		}
	}
	n.endLife()
	n.forwarder.leaderChanged() // this node won't hear of the next change
	n.pins.close()

	if n.httpServer != nil {
		n.serving.Go(func() {
			_ = n.httpServer.Shutdown(ctx) // ends with ctx; the connections are closed below
			_ = n.httpServer.Close()
		})
	}
	drained := make(chan struct{})
	go func() {
		n.clientServer.GracefulStop()
		close(drained)
	}()
	select {
	case <-drained:
	case <-ctx.Done():
		n.clientServer.Stop()
		<-drained
	}
	n.transport.Close()
	n.peerServer.Stop()
	if n.debugServer != nil {
		if err := n.debugServer.Close(); err != nil {
			n.log.Warn("debug port", "error", err)
		}
	}
	n.closeListeners()
	n.serving.Wait()
	n.forwarder.close()
	if n.disk != nil && n.cfg.Join != "" && errors.Is(n.err, ErrRemoved) {
		if err := n.disk.Abandon(); err != nil {
			n.log.Error("delete this node's data before you start it again", "error", err)
		}
	}
	if err := n.closeDisk(); err != nil {
		n.log.Error("data folder", "error", err)
	}
	n.log.Info("stopped")
}
