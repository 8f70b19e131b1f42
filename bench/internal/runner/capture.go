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

// profiler writes the profiles of a trial's window to the run folder.
type profiler struct {
	dir      *results.RunDir
	prefix   string            // such as pprof/v01
	baseURLs map[string]string // URLs of debug ports, by process
	client   http.Client
	window   time.Duration // in whole seconds

	wg    sync.WaitGroup
	mu    sync.Mutex
	files []string
	errs  []error
}

// newProfiler prepares to profile all processes. It serves the profiles of this process over HTTP,
// as nodes do, until the trial ends.
func (b *testbed) newProfiler(ctx context.Context, window time.Duration) (*profiler, error) {
	c := &profiler{
		dir: b.runner.Dir, prefix: "pprof/" + b.variant.ID, window: window,
		baseURLs: map[string]string{},
	}
	// Connections are kept alive: TLS connections that end after each answer are often reset, and
	// after one reset kubectl ends the forwarding of all ports.
	c.client.Transport = &http.Transport{TLSClientConfig: b.nodes.Certificate().ClientTLSConfig(0)}
	b.closers = append(b.closers, func() error { c.client.CloseIdleConnections(); return nil })
	for process, addr := range b.pprof {
		scheme := "http://"
		if b.nodes.Certificate() != nil && !results.IsGenerator(process) {
			scheme = "https://"
		}
		c.baseURLs[process] = scheme + addr
	}
	if b.selfName != "" {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		serving, stop := context.WithCancel(context.WithoutCancel(ctx))
		served := make(chan error, 1)
		go func() { served <- remote.Serve(serving, l) }()
		b.closers = append(b.closers, func() error { stop(); return <-served })
		c.baseURLs[b.selfName] = "http://" + l.Addr().String()
	}
	return c, nil
}

// start starts profiles of the length of the window.
func (c *profiler) start(ctx context.Context) {
	for process := range c.baseURLs {
		for kind, path := range map[string]string{
			"cpu": "profile?", "allocs": "allocs?",
			"mutex": "mutex?rate=100&", "block": "block?rate=10000&", // one contention in 100, one event per 10 µs blocked
		} {
			c.wg.Go(func() { c.save(ctx, process, kind, fmt.Sprintf("%sseconds=%.0f", path, c.window.Seconds())) })
		}
	}
}

// save writes a profile to the run folder.
func (c *profiler) save(ctx context.Context, process, kind, path string) {
	file := c.prefix + "/" + process + "/" + kind + ".pb.gz"
	data, err := c.get(ctx, c.baseURLs[process]+"/debug/pprof/"+path)
	if err == nil {
		err = c.dir.CreateFile(file, func(w io.Writer) error {
			_, err := w.Write(data)
			return err
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.errs = append(c.errs, fmt.Errorf("%s profile of %s: %w", kind, process, err))
		return
	}
	c.files = append(c.files, file)
}

func (c *profiler) get(ctx context.Context, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // read to its end
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(body))
	}
	return body, err
}

// finish waits for the profiles, adds the current heap and goroutines, and records the files in the trial.
func (c *profiler) finish(ctx context.Context, t *results.Trial) error {
	c.wg.Wait()
	runtime.SetMutexProfileFraction(0)
	runtime.SetBlockProfileRate(0)
	for process := range c.baseURLs {
		for _, kind := range []string{"heap", "goroutine"} {
			c.save(ctx, process, kind, kind)
		}
	}
	t.Profiles = slices.Sorted(slices.Values(c.files))
	return errors.Join(c.errs...)
}
