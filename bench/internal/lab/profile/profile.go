// Package profile collects the pprof profiles of all processes of a trial, and saves them in the run
// directory under the roles that the nodes had.
package profile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"path"
	"slices"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis/cpuprofile"
	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/internal/process"
)

// Options holds the parameters of a trial that takes profiles.
type Options struct {
	// Dir receives the profiles. It is relative to the run directory.
	Dir string
	// Window is the time that the CPU profiles cover.
	Window time.Duration
	// Detailed restricts the allocation profiles to the window, which must be a whole number of seconds,
	// and asks for block and mutex profiles after it. Otherwise nothing but the CPU profiler runs, and
	// the allocation profiles cover the lifetime of each process.
	Detailed bool
	// HeapWarmup extends the warm-up until the heaps have reached their full size.
	HeapWarmup time.Duration
}

// Processes lists the processes of a trial.
type Processes struct {
	// Servers are the nodes.
	Servers *testbed.Testbed
	// Generator is the address of a remote load generator, or "".
	Generator string
	// Self is the name of this process in the results, or "" if it has no part in the trial.
	Self string
}

// ContentionWindow is the time that the block and mutex profiles cover.
const ContentionWindow = time.Second

// contentionRates holds the sampling rates of these profiles.
var contentionRates = map[string]int{
	"mutex": 100,    // sample one in 100 contention events
	"block": 10_000, // sample one event per 10 µs spent blocked
}

const (
	cpuKind = "cpu"
	// leaderTimeout limits the search for the leader of a store whose nodes don't report their state.
	leaderTimeout = 2 * time.Second
)

// errOwnCPUProfile takes the place of the CPU profile of this process, which can run only one.
var errOwnCPUProfile = errors.New("--profile cpu is profiling the same process; see --profile-dir")

// Profiler collects the profiles of one trial. Call Start when the window begins, Finish after it,
// and Close in any case.
type Profiler struct {
	options     *Options
	dir         *results.RunDir
	nodes       *cluster.Cluster
	self        string            // see Processes
	baseURLs    map[string]string // URLs of the debug ports, by process name
	client      http.Client
	firstLeader string       // the leader before the window; set only if the nodes don't report their state
	stopServing func() error // nil unless this process serves pprof

	dirs map[string]string // by process name; set by Finish

	wg       sync.WaitGroup
	mu       sync.Mutex                    // guards captures
	captures map[string]map[string]capture // by process name and kind of profile
}

// capture is the outcome of fetching a profile. It stays in memory until the roles of the nodes during
// the window are known.
type capture struct {
	data []byte
	err  error
}

// New prepares to profile the processes of a trial. So that this process can be profiled in the same
// way as the nodes, it serves pprof over HTTP until Close is called.
func New(ctx context.Context, options *Options, processes Processes, dir *results.RunDir) (*Profiler, error) {
	bed := processes.Servers
	p := &Profiler{
		options:  options,
		dir:      dir,
		nodes:    bed.Nodes,
		self:     processes.Self,
		baseURLs: map[string]string{},
		captures: map[string]map[string]capture{},
	}
	// Keep connections alive. A TLS connection that is closed after each response is often reset,
	// and a single reset makes kubectl stop forwarding all ports.
	p.client.Transport = &http.Transport{TLSClientConfig: bed.Nodes.Certificate().ClientTLSConfig(0)}

	scheme := "http://"
	if bed.Nodes.Certificate() != nil {
		scheme = "https://"
	}
	for name, addr := range bed.PprofAddrs() {
		p.baseURLs[name] = scheme + addr
	}
	if processes.Generator != "" {
		p.baseURLs[results.ProcessGenerator] = "http://" + processes.Generator
	}
	if bed.Observe == nil && len(p.baseURLs) > 0 {
		p.firstLeader = p.currentLeader(ctx)
	}
	if p.self == "" {
		return p, nil
	}

	lis, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	serveCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	serveErr := make(chan error, 1)
	go func() { serveErr <- generator.Serve(serveCtx, lis, nil, "") }()
	p.stopServing = func() error {
		stop()
		return <-serveErr
	}
	p.baseURLs[p.self] = "http://" + lis.Addr().String()
	return p, nil
}

// Close closes the connections to the processes, and stops serving pprof.
func (p *Profiler) Close() error {
	p.client.CloseIdleConnections()
	if p.stopServing == nil {
		return nil
	}
	return p.stopServing()
}

// Start begins to collect the profiles that cover the window, in the background. Closing interrupt,
// which may be nil, ends the CPU profiles early.
func (p *Profiler) Start(ctx context.Context, interrupt <-chan struct{}) {
	for name := range p.baseURLs {
		p.wg.Go(func() { p.fetchCPU(ctx, name, interrupt) })
		if p.options.Detailed {
			p.wg.Go(func() { p.fetch(ctx, name, "allocs", fmt.Sprintf("allocs?seconds=%.0f", p.options.Window.Seconds())) })
		}
	}
}

// fetchCPU fetches the CPU profile of a process. net/http/pprof accepts only whole seconds, and has no
// request that stops a profile. But it responds with the samples so far if the client closes its half of
// the connection.
func (p *Profiler) fetchCPU(ctx context.Context, name string, interrupt <-chan struct{}) {
	var windowEnd <-chan time.Time
	if p.options.Window%time.Second != 0 {
		windowEnd = time.After(p.options.Window)
	}
	fetched := make(chan struct{})
	defer close(fetched)
	endEarly := func(conn net.Conn) {
		select {
		case <-fetched:
			return
		case <-interrupt:
		case <-windowEnd:
		}
		if duplex, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = duplex.CloseWrite() // if the connection is broken, the request fails too
		}
	}
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { go endEarly(info.Conn) }}
	query := fmt.Sprintf("profile?seconds=%.0f", math.Ceil(p.options.Window.Seconds()))
	p.fetch(httptrace.WithClientTrace(ctx, trace), name, cpuKind, query)
}

// fetch fetches one profile of a process and keeps the outcome until it is saved.
func (p *Profiler) fetch(ctx context.Context, name, kind, query string) {
	var c capture
	if kind == cpuKind && name == p.self && process.Profiling() == cpuKind {
		c.err = errOwnCPUProfile
	} else {
		c.data, c.err = p.get(ctx, p.baseURLs[name]+"/debug/pprof/"+query)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.captures[name] == nil {
		p.captures[name] = map[string]capture{}
	}
	p.captures[name][kind] = c
}

func (p *Profiler) get(ctx context.Context, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // ReadAll reports any error that matters
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(body))
	}
	return body, err
}

// Finish waits for the profiles of the window and adds heap and goroutine snapshots. It saves all of
// them, and records them in the trial, which must have been evaluated. A profile that is missing
// only causes a warning.
func (p *Profiler) Finish(ctx context.Context, t *results.Trial) {
	p.wg.Wait()
	for name := range p.baseURLs {
		for _, kind := range []string{"allocs", "heap", "goroutine"} {
			if _, coversWindow := p.captures[name][kind]; !coversWindow {
				p.fetch(ctx, name, kind, kind)
			}
		}
	}

	leader := p.steadyLeader(ctx, t)
	p.dirs = roleDirs(slices.Sorted(maps.Keys(p.captures)), leader)
	subject := leader
	if p.captures[results.ProcessShared] != nil {
		subject = results.ProcessShared
	}
	if err := p.summarize(t, subject, p.dirs[subject]); err != nil {
		t.NoLeaderProfile = err.Error()
	}
	p.saveCaptures(t)
}

// RecordContention takes block and mutex profiles for ContentionWindow, and adds them to the trial. It
// follows Finish, because these profilers would account for several percent of a CPU profile.
func (p *Profiler) RecordContention(ctx context.Context, t *results.Trial) {
	for name, baseURL := range p.baseURLs {
		for kind, rate := range contentionRates {
			p.wg.Go(func() {
				p.fetch(ctx, name, kind, fmt.Sprintf("%s?rate=%d&seconds=%.0f", kind, rate, ContentionWindow.Seconds()))
				_, _ = p.get(ctx, baseURL+"/debug/pprof/"+kind+"?rate=0") // the process may have been killed
			})
		}
	}
	p.wg.Wait()
	p.saveCaptures(t)
}

// saveCaptures moves the profiles that have been fetched to the run directory.
func (p *Profiler) saveCaptures(t *results.Trial) {
	for _, name := range slices.Sorted(maps.Keys(p.captures)) {
		for _, kind := range slices.Sorted(maps.Keys(p.captures[name])) {
			c := p.captures[name][kind]
			if c.err == nil {
				c.err = p.save(t, p.dirs[name], kind+".pb.gz", func(w io.Writer) error {
					_, err := w.Write(c.data)
					return err
				})
			}
			if c.err != nil && !errors.Is(c.err, errOwnCPUProfile) {
				t.Warnings.Add(results.WarnProfileFailed.New("profile", kind, "process", name, "error", c.err))
			}
		}
	}
	clear(p.captures)
	slices.Sort(t.Profiles)
}

// save writes a file to the directory of a process and lists it in the trial.
func (p *Profiler) save(t *results.Trial, dir, file string, write func(io.Writer) error) error {
	name := path.Join(p.options.Dir, dir, file)
	if err := p.dir.CreateFile(name, write); err != nil {
		return err
	}
	t.Profiles = append(t.Profiles, name)
	return nil
}

// summarize records the summary of the CPU profile of the leader's process, whose name is empty if it
// is unknown. It also saves that profile scaled to each unit of work.
func (p *Profiler) summarize(t *results.Trial, name, dir string) error {
	c, ok := p.captures[name][cpuKind]
	switch {
	case !slices.ContainsFunc(slices.Collect(maps.Keys(p.captures)), isServer):
		return errors.New("raftbench knows no pprof address of the servers, so it profiled only the load generator")
	case name == "":
		return errors.New("no node is known to have been the leader for the whole window, " +
			"so the directories are named after the nodes")
	case !ok:
		return fmt.Errorf("the leader, %s, has no pprof address or joined during the trial", name)
	case c.err != nil:
		return c.err
	}
	cpu, err := cpuprofile.Parse(c.data)
	if err != nil {
		return err
	}
	summary := cpu.Summarize()
	if summary.Samples == 0 {
		return errors.New("the leader was idle, so its profile has no samples")
	}
	for _, unit := range []results.WorkUnit{results.PerOperation, results.PerMB} {
		if rate := unit.Rate(t); rate > 0 {
			write := func(w io.Writer) error { return cpu.WritePerUnit(w, rate) }
			if err := p.save(t, dir, unit.ProfileFile(), write); err != nil {
				return err
			}
		}
	}
	summary.Dir = path.Join(p.options.Dir, dir)
	summary.Shared = name == results.ProcessShared
	t.LeaderProfile = summary
	return nil
}

func isServer(name string) bool { return name != results.ProcessGenerator }

// currentLeader returns the process name of the leader, or "" if it is unknown.
func (p *Profiler) currentLeader(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	leader, err := p.nodes.Leader(ctx)
	if err != nil {
		return ""
	}
	return testbed.NodeName(leader.ID)
}

// steadyLeader returns the process name of the node that was the leader at both ends of the window, or
// "" if there is none. If the nodes report their terms, these must be the same too.
func (p *Profiler) steadyLeader(ctx context.Context, t *results.Trial) string {
	switch {
	case t.Stages != nil && t.Stages.Leader != 0:
		return testbed.NodeName(t.Stages.Leader)
	case p.firstLeader != "" && p.firstLeader == p.currentLeader(ctx):
		return p.firstLeader
	}
	return ""
}

// roleDirs returns the directory of each process: leader, and follower or follower-1, follower-2 and so
// on. Processes other than nodes keep their names, and so do the nodes if leader is empty.
func roleDirs(names []string, leader string) map[string]string {
	dirs := map[string]string{}
	var followers []string
	for _, name := range names {
		switch {
		case leader == "" || !isServer(name) || name == results.ProcessShared:
			dirs[name] = name
		case name == leader:
			dirs[name] = results.LeaderDir
		default:
			followers = append(followers, name)
			dirs[name] = fmt.Sprintf("follower-%d", len(followers))
		}
	}
	if len(followers) == 1 {
		dirs[followers[0]] = "follower"
	}
	return dirs
}
