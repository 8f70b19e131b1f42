package targetfile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver/placeholder"
	"raftlab/bench/internal/driver/service"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/secret"
	"raftlab/bench/target"
	"raftlab/internal/timer"
)

const (
	// loopback is the address of every node, up to its port.
	loopback = "127.0.0.1:"
	// retryInterval is the pause before a setup step or the readiness check is repeated.
	retryInterval = 50 * time.Millisecond
	// checkTimeout limits one readiness check, because a store without a leader may not respond.
	checkTimeout = 5 * time.Second
)

// deployment is one cluster that a file starts.
type deployment struct {
	target.Cluster

	file   *File
	config *startConfig

	dataDir   string           // holds the directories of the nodes
	memoryDir *results.TempDir // nil if dataDir is Cluster.Dir
	bin       string
	flags     []serverFlag
	variables []string // the settings that are environment variables, as NAME=VALUE
	nodes     []*node
}

func (d *deployment) nodeDir(id int) string { return filepath.Join(d.dataDir, strconv.Itoa(id)) }

// start implements target.System.Start.
func (f *File) start(ctx context.Context, c target.Cluster) (*target.Servers, error) {
	servers, err := f.deploy(ctx, c)
	if err != nil {
		return servers, f.redactor().RedactError(err)
	}
	return servers, nil
}

// redactor returns the set of the file's secrets. A run records errors, which may quote a server
// that quotes its arguments.
func (f *File) redactor() *secret.Set { return secret.NewSet(f.secrets...) }

// deploy starts a cluster and waits until it is ready.
func (f *File) deploy(ctx context.Context, c target.Cluster) (*target.Servers, error) {
	if err := f.CheckStart(c.Settings); err != nil {
		return nil, target.Permanent(err)
	}
	d := &deployment{Cluster: c, file: f, config: f.doc.Start}
	d.chooseDataDir()
	d.applySettings()
	servers := &target.Servers{Notes: slices.Concat(d.storageNotes(), d.membershipNotes()), Close: d.close}

	for id := 1; id <= d.Nodes; id++ {
		if _, err := d.addNode(id); err != nil {
			return servers, err
		}
	}
	var err error
	if servers.Version, err = d.chooseBin(ctx); err != nil {
		return servers, err
	}
	if servers.Unsupported, err = d.negotiateFlags(ctx, servers.Version); err != nil {
		return servers, err
	}
	for _, n := range d.nodes {
		if err := n.writeFiles(); err != nil {
			return servers, err
		}
		servers.Endpoints = append(servers.Endpoints, n.endpoint())
		if !d.config.Pprof.IsZero() {
			servers.PprofAddrs = append(servers.PprofAddrs, loopback+n.expand(d.config.Pprof))
		}
	}

	conn := target.Connection{Endpoints: servers.Endpoints, Settings: c.Settings}
	if f.service.HasLeader() {
		servers.Leader = func(ctx context.Context) (int, error) { return f.service.Leader(ctx, conn) }
	}
	if d.config.Join != nil {
		servers.PrepareNode = func(ctx context.Context, id int) (*cluster.NewNode, error) {
			return d.prepareNode(ctx, conn, id)
		}
	}
	if servers.Processes, err = d.launch(ctx); err != nil {
		return servers, err
	}
	return servers, d.awaitReady(ctx, conn, servers.Processes)
}

// membershipNotes warns if the nodes can't know of each other, so that nothing is replicated.
func (d *deployment) membershipNotes() []string {
	refersToOthers := func(text service.Text) bool {
		return slices.ContainsFunc(placeholder.NamesForShell(text.Value), func(name string) bool {
			return name == "peers" || strings.HasPrefix(name, firstPrefix)
		})
	}
	if d.Nodes == 1 || slices.ContainsFunc(d.config.texts(), refersToOthers) {
		return nil
	}
	return []string{fmt.Sprintf("the file of %s uses neither ${peers} nor ${first.port}, so its %d nodes are "+
		"probably independent servers, of which one gets the load; use --set nodes=1", d.file.Name, d.Nodes)}
}

// addNode gives the next node its directory, its ports and its relays.
func (d *deployment) addNode(id int) (*node, error) {
	if err := os.Mkdir(d.nodeDir(id), 0o700); err != nil {
		return nil, err
	}
	placeholders := append(d.config.placeholders(), placeholder.NamesForShell(d.file.doc.Status.Port.Value)...)
	n := &node{deployment: d, id: id, ports: map[string]string{}, relays: map[string]string{}}
	for _, name := range placeholders {
		if isPort(name) && n.ports[name] == "" {
			n.ports[name] = strings.TrimPrefix(cluster.FreeAddress(), loopback)
		}
	}
	d.nodes = append(d.nodes, n)
	for _, port := range n.ports { // a setup step may call any of them
		d.file.running.Store(loopback+port, n)
	}
	return n, n.startRelays(placeholders)
}

// close implements target.Servers.Close.
func (d *deployment) close() error {
	for _, n := range d.nodes {
		for _, port := range n.ports {
			d.file.running.CompareAndDelete(loopback+port, n)
		}
	}
	if d.memoryDir == nil {
		return nil
	}
	return d.memoryDir.Remove()
}

func (n *node) writeFiles() error {
	for name, text := range n.config.Files {
		path := filepath.Join(n.nodeDir(n.id), name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(n.expand(text)), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// launch starts all nodes at once, because some servers listen only when they have a quorum. If it
// fails, it still returns the processes, whose output may say why.
func (d *deployment) launch(ctx context.Context) ([]*cluster.Process, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	processes := make([]*cluster.Process, len(d.nodes))
	var firstErr error
	var once sync.Once
	var wg sync.WaitGroup
	for i, n := range d.nodes {
		wg.Go(func() {
			server, err := n.server(d.config.Command)
			if err == nil {
				processes[i], err = server.Start(ctx)
			}
			if startErr, ok := errors.AsType[*cluster.StartError](err); ok {
				startErr.Program = fmt.Sprint("node ", n.id) // instead of the shell
				processes[i] = startErr.Process()
			}
			if err != nil {
				once.Do(func() { firstErr = err })
				cancel()
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(processes, func(p *cluster.Process) bool { return p == nil }), firstErr
}

// awaitReady runs the setup steps, and waits until the store returns a value that it was given. It
// gives up as soon as a node exits.
func (d *deployment) awaitReady(ctx context.Context, conn target.Connection, processes []*cluster.Process) error {
	alive, cancel := context.WithCancel(ctx)
	defer cancel()
	exited := make(chan int, len(processes))
	for i, p := range processes {
		go func() {
			select {
			case <-p.Done():
				exited <- i
				cancel()
			case <-alive.Done():
			}
		}()
	}

	err := d.setUp(alive)
	if err == nil {
		err = d.check(alive, conn)
	}
	select {
	case i := <-exited:
		return fmt.Errorf("node %d exited before it was ready: %w%s", i+1, processes[i].ExitError(), processes[i].LogHint())
	default:
	}
	if err != nil && !load.IsPermanent(err) {
		return fmt.Errorf("%w%s", err, processes[0].LogHint())
	}
	return err
}

func (d *deployment) setUp(ctx context.Context) error {
	for i, step := range d.config.Setup {
		nodes := d.nodes[:1]
		if step.EachNode {
			nodes = d.nodes
		}
		for _, n := range nodes {
			if err := repeat(ctx, func() error { return n.try(ctx, step, n) }); err != nil {
				return fmt.Errorf("%s: line %d: step %d of setup failed for node %d: %w",
					d.file.origin, step.line(), i+1, n.id, err)
			}
		}
	}
	return nil
}

func (s setupStep) line() int { return max(s.Run.Line, s.Call.Line) }

// try makes one attempt at a step. A call that names no port goes to callee.
func (n *node) try(ctx context.Context, step setupStep, callee *node) (err error) {
	var output string
	if step.Call.IsZero() {
		if output, err = n.run(ctx, step.Run); load.IsPermanent(err) { // the script cannot take a value
			return err
		}
	} else {
		conn := target.Connection{Endpoints: []string{callee.endpoint()}, Settings: n.Settings}
		if !step.Port.IsZero() {
			conn.Endpoints[0] = loopback + n.expand(step.Port)
		}
		call, values := n.prepareCall(step.Call)
		output, err = n.file.service.Call(ctx, conn, call, values)
	}
	if err != nil {
		// A server that is still starting may reject what it will accept later, so no error is permanent.
		return errors.New(err.Error())
	}

	quoted := func(name string) string { return regexp.QuoteMeta(n.lookup(name)) }
	until := placeholder.ReplaceForShell(step.Until.Value, quoted)
	if matches, _ := regexp.MatchString(until, output); !matches { // Load has validated the expression
		expected := n.file.redactor().Redact(n.expand(step.Until))
		return fmt.Errorf("%s does not match %q", n.abbreviate(output), expected)
	}
	return nil
}

// prepareCall returns a call in which each value has a placeholder of its own, and the values by
// the names of these. The client then escapes each value for its place in the request.
func (n *node) prepareCall(call service.Text) (service.Text, map[string]string) {
	values := map[string]string{}
	call.Value = n.substitute(call.Value, func(name, value string) string {
		name = fmt.Sprint(name, ".", len(values))
		values[name] = value
		return placeholder.Of(name)
	})
	return call, values
}

func (d *deployment) check(ctx context.Context, conn target.Connection) error {
	err := repeat(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		return d.file.service.Check(ctx, conn)
	})
	if err != nil && !load.IsPermanent(err) {
		return fmt.Errorf("the nodes did not become ready: %w", err)
	}
	return err
}

// repeat calls try until it succeeds, its error is permanent, or ctx is done. It returns the last
// error that says more than that ctx is done.
func repeat(ctx context.Context, try func() error) error {
	var last error
	for {
		err := try()
		if err == nil || load.IsPermanent(err) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if timer.Sleep(ctx, retryInterval) != nil {
			return fmt.Errorf("%w (%w)", last, ctx.Err())
		}
	}
}
