// Package profile collects the pprof profiles and execution traces of all processes of a trial, and
// saves them in the run directory under the roles that the nodes had.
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
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/cpuprofile"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/process"
)

// Options holds the parameters of a trial that takes profiles.
type Options struct {
	// Dir receives the profiles. It is relative to the run directory.
	Dir string
	// Kind is the profile that covers the window, such as [results.ProfileCPU]. Only one kind is recorded,
	// because each profiler would show up in the results of the others.
	Kind string
	// Window is the time that this profile covers.
	Window time.Duration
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

// errOwnCPUProfile takes the place of the CPU profile of this process, which can run only one.
var errOwnCPUProfile = errors.New("--profile cpu is profiling the same process; see --profile-dir")

// Profiler collects the profiles of one trial. Call Prepare before the load begins, Start when the
// window begins, Finish after the load, and Close in any case.
type Profiler struct {
	options     *Options
	dir         *rundir.Dir
	self        string            // see Processes
	baseURLs    map[string]string // URLs of the debug ports, by process name
	client      http.Client
	stopServing func() error // nil unless this process serves pprof

	firstHeaps map[string]capture // by process name; set by Prepare
	dirs       map[string]string  // by process name; set by Finish

	wg       sync.WaitGroup
	mu       sync.Mutex                    // guards captures
	captures map[string]map[string]capture // by process name and kind of profile
}

// capture is the outcome of fetching a profile. It is saved once the roles of the nodes during the window
// are known.
type capture struct {
	data []byte
	file *os.File // a temporary file that replaces data for a trace, which grows with the load and the window
	err  error
}

func (c capture) writeTo(w io.Writer) error {
	if c.file == nil {
		_, err := w.Write(c.data)
		return err
	}
	_, err := io.Copy(w, io.NewSectionReader(c.file, 0, math.MaxInt64))
	return err
}

// New prepares to profile the processes of a trial. So that this process can be profiled in the same
// way as the nodes, it serves pprof over HTTP until Close is called.
func New(ctx context.Context, options *Options, processes Processes, dir *rundir.Dir) (*Profiler, error) {
	bed := processes.Servers
	p := &Profiler{
		options:  options,
		dir:      dir,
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
	for i, addr := range bed.PprofAddrs {
		p.baseURLs[testbed.NodeName(uint64(i)+1)] = scheme + addr
	}
	if processes.Generator != "" {
		p.baseURLs[results.ProcessGenerator] = "http://" + processes.Generator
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

// Close waits for what Start has begun, which ends early if its context is done. It then removes the
// temporary files, closes the connections to the processes, and stops serving pprof.
func (p *Profiler) Close() error {
	p.wg.Wait()
	for _, captures := range p.captures {
		if file := captures[p.options.Kind].file; file != nil {
			_ = file.Close() // its content has been saved, or is not needed
			_ = os.Remove(file.Name())
		}
	}
	p.client.CloseIdleConnections()
	if p.stopServing == nil {
		return nil
	}
	return p.stopServing()
}

// Start begins to collect the profiles that cover the window, in the background. Closing interrupt,
// which may be nil, ends those of Options.Kind early.
func (p *Profiler) Start(ctx context.Context, interrupt <-chan struct{}) {
	for name := range p.baseURLs {
		p.wg.Go(func() { p.keep(name, p.options.Kind, p.recordWindow(ctx, name, interrupt)) })
	}
}

// SetWindow replaces Options.Window, for a window that has been extended. Call it before Start.
func (p *Profiler) SetWindow(window time.Duration) {
	options := *p.options
	options.Window = window
	p.options = &options
}

// recordWindow records the profile of a process that covers the window.
func (p *Profiler) recordWindow(ctx context.Context, name string, interrupt <-chan struct{}) capture {
	var c capture
	switch kind := p.options.Kind; {
	case kind == results.ProfileMutex, kind == results.ProfileBlock:
		c.data, c.err = p.recordContention(ctx, name, interrupt)
	case kind == results.ProfileTrace:
		if c.file, c.err = os.CreateTemp("", "raftbench-trace-"); c.err == nil {
			c.err = p.stream(ctx, name, "trace", interrupt, c.file)
		}
	case name == p.self && process.Profiling() == results.ProfileCPU:
		c.err = errOwnCPUProfile
	default:
		var data bytes.Buffer
		c.err = p.stream(ctx, name, "profile", interrupt, &data)
		c.data = data.Bytes()
	}
	return c
}

// stream copies the CPU profile or the execution trace of the window to w. net/http/pprof accepts only
// whole seconds for the former, and has no request that stops either. But it responds with what it has
// recorded so far if the client closes its half of the connection.
func (p *Profiler) stream(ctx context.Context, name, page string, interrupt <-chan struct{}, w io.Writer) error {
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
	query := fmt.Sprintf("%s?seconds=%.0f", page, math.Ceil(p.options.Window.Seconds()))
	return p.download(httptrace.WithClientTrace(ctx, trace), name, query, w)
}

// fetch fetches one profile of a process.
func (p *Profiler) fetch(ctx context.Context, name, query string) capture {
	data, err := p.get(ctx, name, query)
	return capture{data: data, err: err}
}

// keep holds a capture until it is saved.
func (p *Profiler) keep(name, kind string, c capture) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.captures[name] == nil {
		p.captures[name] = map[string]capture{}
	}
	p.captures[name][kind] = c
}

// get returns a page below /debug/pprof of a process.
func (p *Profiler) get(ctx context.Context, name, query string) ([]byte, error) {
	var data bytes.Buffer
	err := p.download(ctx, name, query, &data)
	return data.Bytes(), err
}

// download copies such a page to w.
func (p *Profiler) download(ctx context.Context, name, query string, w io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.baseURLs[name]+"/debug/pprof/"+query, nil)
	if err != nil {
		return err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // reading reports any error that matters
	if resp.StatusCode != http.StatusOK {
		message, _ := io.ReadAll(resp.Body) // the status is the error
		return fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(message))
	}
	_, err = io.Copy(w, resp.Body)
	return err
}

// Finish waits for the profiles of the window and adds those of the allocations, the heap and the
// goroutines. It saves all of them, and records them in the trial, which must have been evaluated. A
// profile that is missing only causes a warning.
func (p *Profiler) Finish(ctx context.Context, t *results.Trial) {
	p.wg.Wait()
	for name := range p.baseURLs {
		heap := p.fetchHeap(ctx, name)
		p.keep(name, "heap", heap)
		p.keep(name, "allocs", allocationsBetween(p.firstHeaps[name], heap))
		p.keep(name, "goroutine", p.fetch(ctx, name, "goroutine"))
	}

	var leader string // the node that led at both ends of the window, if there is one
	if t.Stages != nil && t.Stages.Leader != 0 {
		leader = testbed.NodeName(t.Stages.Leader)
	}
	p.dirs = roleDirs(slices.Sorted(maps.Keys(p.captures)), leader)
	subject := leader
	if p.captures[results.ProcessShared] != nil {
		subject = results.ProcessShared
	}
	if p.options.Kind == results.ProfileCPU {
		if err := p.summarize(t, subject, p.dirs[subject]); err != nil {
			t.NoLeaderProfile = err.Error()
		}
	}
	p.saveCaptures(t)
}

// saveCaptures copies the profiles that have been fetched to the run directory. A process that has
// been killed lacks all of them, so each process gets one warning at most, preferably for Options.Kind.
func (p *Profiler) saveCaptures(t *results.Trial) {
	for _, name := range slices.Sorted(maps.Keys(p.captures)) {
		var failed string
		var cause error
		for _, kind := range slices.Sorted(maps.Keys(p.captures[name])) {
			c := p.captures[name][kind]
			if c.err == nil {
				c.err = p.save(t, p.dirs[name], results.ProfileFile(kind), c.writeTo)
			}
			if c.err != nil && !errors.Is(c.err, errOwnCPUProfile) && (cause == nil || kind == p.options.Kind) {
				failed, cause = kind, c.err
			}
		}
		if cause != nil {
			t.Warnings.Add(warning.ProfileFailed.New("profile", failed, "process", name, "error", cause))
		}
	}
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
	c, ok := p.captures[name][results.ProfileCPU]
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
