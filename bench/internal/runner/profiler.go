package runner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
)

// windowProfiles maps the profiles that cover a whole window to their paths below /debug/pprof/.
// Each path is ready for another query parameter.
var windowProfiles = map[string]string{
	"cpu":    "profile?",
	"allocs": "allocs?",
	"mutex":  "mutex?rate=100&",   // sample one in 100 contention events
	"block":  "block?rate=10000&", // sample one event per 10 µs spent blocked
}

// profiler collects pprof profiles from all processes of a trial and saves them in the run
// directory.
type profiler struct {
	dir      *results.RunDir
	prefix   string            // subdirectory for the profiles, such as pprof/v01
	baseURLs map[string]string // URLs of the debug ports, by process name
	client   http.Client
	window   time.Duration // a whole number of seconds

	wg    sync.WaitGroup
	mu    sync.Mutex // guards files and errs
	files []string
	errs  []error
}

// newProfiler prepares to profile all processes of the trial. So that this process can be profiled
// in the same way as the nodes, it serves pprof over HTTP until the trial ends.
func (b *testbed) newProfiler(ctx context.Context, window time.Duration) (*profiler, error) {
	p := &profiler{
		dir:      b.runner.Dir,
		prefix:   "pprof/" + b.variant.ID,
		baseURLs: map[string]string{},
		window:   window,
	}
	// Keep connections alive. A TLS connection that is closed after each response is often reset,
	// and a single reset makes kubectl stop forwarding all ports.
	p.client.Transport = &http.Transport{TLSClientConfig: b.nodes.Certificate().ClientTLSConfig(0)}
	b.onClose(p.client.CloseIdleConnections)

	for process, addr := range b.pprof {
		scheme := "http://"
		if b.nodes.Certificate() != nil && !results.IsGenerator(process) {
			scheme = "https://"
		}
		p.baseURLs[process] = scheme + addr
	}
	if b.selfName == "" {
		return p, nil
	}

	lis, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	serveCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	serveErr := make(chan error, 1)
	go func() { serveErr <- remote.Serve(serveCtx, lis) }()
	b.closers = append(b.closers, func() error {
		stop()
		return <-serveErr
	})
	p.baseURLs[b.selfName] = "http://" + lis.Addr().String()
	return p, nil
}

// start begins to collect the profiles that cover the window, in the background.
func (p *profiler) start(ctx context.Context) {
	for process := range p.baseURLs {
		for kind, path := range windowProfiles {
			p.wg.Go(func() { p.save(ctx, process, kind, fmt.Sprintf("%sseconds=%.0f", path, p.window.Seconds())) })
		}
	}
}

// save fetches one profile and writes it to the run directory. Errors are collected for finish.
func (p *profiler) save(ctx context.Context, process, kind, path string) {
	file := p.prefix + "/" + process + "/" + kind + ".pb.gz"
	data, err := p.get(ctx, p.baseURLs[process]+"/debug/pprof/"+path)
	if err == nil {
		err = p.dir.CreateFile(file, func(w io.Writer) error {
			_, err := w.Write(data)
			return err
		})
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.errs = append(p.errs, fmt.Errorf("%s profile of %s: %w", kind, process, err))
		return
	}
	p.files = append(p.files, file)
}

func (p *profiler) get(ctx context.Context, url string) ([]byte, error) {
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

// finish waits for the profiles of the window, adds heap and goroutine snapshots, and lists the
// files in the trial. It returns the errors of all profiles that could not be saved.
func (p *profiler) finish(ctx context.Context, t *results.Trial) error {
	p.wg.Wait()
	runtime.SetMutexProfileFraction(0)
	runtime.SetBlockProfileRate(0)
	for process := range p.baseURLs {
		for _, kind := range []string{"heap", "goroutine"} {
			p.save(ctx, process, kind, kind)
		}
	}
	t.Profiles = slices.Sorted(slices.Values(p.files))
	return errors.Join(p.errs...)
}
