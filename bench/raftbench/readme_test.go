package raftbench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// documents returns the paths of all, README first.
func documents(t *testing.T) []string {
	t.Helper()
	paths := []string{"README.md", "CHANGELOG.md", "CONTRIBUTING.md"}
	for _, pattern := range []string{"../../docs/*.md"} {
		found, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, path := range found {
			paths = append(paths, strings.TrimPrefix(filepath.ToSlash(path), "../../"))
		}
	}
	return paths
}

var (
	shellBlock      = regexp.MustCompile("(?s)(?:<!-- not run: ([^\n]*) -->\n)?```sh\n(.*?)\n```")
	mentioned       = regexp.MustCompile("`((?:bin/)?raft(?:kv|bench) [^`|>]*)")
	indentedCommand = regexp.MustCompile(`(?m)^    (?:bin/|raftkv |raftbench |make |go |benchstat ).*`)
)

// TestReadme runs the shell blocks of the documents as a newcomer would, line by
// line, on free ports. Every command has to succeed and to print something. A block
// after a comment "not run: REASON" is not run. Of these commands, and of any of ours
// in a sentence, the flags have to exist.
func TestReadme(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, path := range documents(t) {
		if path == "docs/watch.md" {
			continue // TestWatchPage runs it
		}
		t.Run(filepath.Base(path), func(t *testing.T) {
			r, text, commands := newReader(t), readDocument(t, path), 0
			for _, repetition := range shellBlock.FindAllStringSubmatch(text, -1) {
				for line := range strings.SplitSeq(repetition[2], "\n") {
					if why := repetition[1]; why != "" {
						t.Logf("not run, %s: %s", why, line)
						r.check(line)
						continue
					}
					r.follow(line)
					commands++
				}
			}
			for _, m := range mentioned.FindAllStringSubmatch(text, -1) {
				if path != "CHANGELOG.md" { // it names what is gone
					r.check(m[1])
				}
			}
			for _, line := range indentedCommand.FindAllString(text, -1) {
				t.Errorf("not in a block of sh: %s", line)
			}
			if path == "README.md" && commands < 15 {
				t.Errorf("%d commands were run, at least 15 expected", commands)
			}
		})
	}
}

// README's test in Go passes.
func TestReadmeTest(t *testing.T) {
	_, text, _ := strings.Cut(readDocument(t, "README.md"), "\n```go\n")
	text, _, _ = strings.Cut(text, "```")
	file := filepath.Join(t.TempDir(), "readme_test.go")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "test", "-v", file).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS")
}

// What the page about watching Raft says appears when its commands are typed into a shell.
func TestWatchPage(t *testing.T) {
	testutil.SkipIfShort(t)
	patiently(t, func(errorf errorf) { // a node without CPU for a second loses the leadership
		// No other process uses the page's ports at an address of the test's own.
		host, dir := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), rand.IntN(250), 1+rand.IntN(250)), t.TempDir()
		require.NoError(t, os.Symlink(bin, filepath.Join(dir, "bin")))
		shell := exec.Command("bash") //nolint:noctx // ends with its stdin, and then kills the nodes
		shell.Dir, shell.Env = dir, append(os.Environ(), "RAFTKV_ENDPOINTS="+host+":21001")
		stdin, err := shell.StdinPipe()
		require.NoError(t, err)
		var printed bytes.Buffer
		shell.Stdout, shell.Stderr = &printed, &printed
		require.NoError(t, shell.Start())
		defer func() {
			_ = stdin.Close()
			_ = shell.Wait() // its last command may have failed
			t.Logf("%s", &printed)
		}()
		_, _ = io.WriteString(stdin, "trap 'kill -KILL $(jobs -p)' EXIT\n") // if it fails, nothing appears
		seen, watched := 0, []byte(nil)
		for _, repetition := range shellBlock.FindAllStringSubmatch(readDocument(t, "docs/watch.md"), -1) {
			commands := strings.ReplaceAll(repetition[2], "127.0.0.1", host)
			if strings.HasSuffix(commands, "--watch") { // in a terminal of its own, once a node answers
				commands = "until bin/raftkv cluster status; do sleep 0.1; done\n" + commands + " > watched &"
			}
			_, _ = io.WriteString(stdin, commands+"\n")
			for _, comment := range regexp.MustCompile("(?m)^# (.*)$").FindAllStringSubmatch(commands, -1) {
				// Any node may win an election, in any term.
				line := regexp.MustCompile(`node \d is the leader in term \d+`).ReplaceAllString(regexp.QuoteMeta(comment[1]), `node \d is the leader in term \d+`)
				appears := func() bool {
					watched, _ = os.ReadFile(filepath.Join(dir, "watched")) // missing at first
					return regexp.MustCompile("  " + line + "\n").Match(watched[seen:])
				}
				for end := time.Now().Add(30 * time.Second); !appears(); time.Sleep(100 * time.Millisecond) {
					if time.Now().After(end) {
						errorf("%s\ndoes not print %q, but\n%s", commands, comment[1], watched[seen:])
						return
					}
				}
			}
			seen = len(watched)
		}
		t.Logf("%s", watched)
	})
}

// The document explains experiments that exist.
func TestExperimentsAreExplained(t *testing.T) {
	_, text, _ := strings.Cut(readDocument(t, "docs/experiments.md"), "\n| experiment | |\n|---|---|\n")
	text, _, _ = strings.Cut(text, "\n\n")
	for row := range strings.SplitSeq(text, "\n") {
		assert.Contains(t, experiment.Names(), strings.Split(row, "`")[1])
	}
}

func readDocument(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", path))
	require.NoError(t, err)
	return string(text)
}

// reader follows the commands of a document in a folder of its own.
type reader struct {
	t     *testing.T
	dir   string
	env   []string
	ports *strings.Replacer
	nodes map[string]*cluster.Process // by the address in the line
}

func newReader(t *testing.T) *reader {
	r := &reader{t: t, dir: t.TempDir(), nodes: make(map[string]*cluster.Process)}
	r.env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	require.NoError(t, os.Symlink(bin, filepath.Join(r.dir, "bin")))
	var pairs []string
	for node := 1; node <= 4; node++ {
		for _, documented := range []string{"127.0.0.1:2100%d", "127.0.0.1:2300%d", "127.0.0.1:2400%d"} { // client, debug and HTTP port
			pairs = append(pairs, fmt.Sprintf(documented, node), cluster.FreeAddress())
		}
	}
	r.ports = strings.NewReplacer(pairs...)
	return r
}

func (r *reader) follow(line string) {
	r.t.Helper()
	line = r.ports.Replace(line)
	switch {
	case strings.HasPrefix(line, "export "):
		r.env = append(r.env, strings.TrimPrefix(line, "export "))
	case strings.HasPrefix(line, "bin/raftkv serve "):
		r.serve(line)
	default:
		// If a node gets no CPU for a second, leadership moves, and the outcome of a write may
		// be unknown.
		patiently(r.t, func(errorf errorf) {
			ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "sh", "-c", line)
			cmd.Dir, cmd.Env = r.dir, r.env
			out, err := cmd.CombinedOutput()
			if _, file, redirected := strings.Cut(line, " > "); redirected && err == nil {
				out, err = os.ReadFile(filepath.Join(r.dir, file))
			}
			failed := bytes.Contains(out, []byte("matched no samples")) || bytes.Contains(out, []byte(`"code":"`)) // of pprof and curl, which exit with 0
			if err != nil || len(out) == 0 || failed {
				errorf("$ %s\n%s%v", line, out, err)
				return
			}
			r.t.Logf("$ %s\n%s", line, out)
		})
	}
}

// check asks one of our commands for help: it refuses flags that do not exist.
func (r *reader) check(line string) {
	r.t.Helper()
	if !strings.Contains(line, "raftkv ") && !strings.Contains(line, "raftbench ") {
		return
	}
	if _, inPod, ok := strings.Cut(line, " -- /raftkv "); ok {
		inPod, _, _ = strings.Cut(inPod, " | ")
		line = "raftkv " + inPod
	}
	cmd := exec.CommandContext(r.t.Context(), "sh", "-c", strings.ReplaceAll(line, "\n", " ")+" --help")
	cmd.Dir, cmd.Env = r.dir, append(r.env, "ID=1") // which an earlier line sets
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Errorf("$ %s\n%s%v", line, out, err)
	}
}

// serve starts a node that ends with the test. One that runs at its address is of another cluster, all of which is
// killed first.
func (r *reader) serve(line string) {
	r.t.Helper()
	args := append(strings.Fields(line)[1:], "--exit-with-stdin")
	addr := args[slices.Index(args, "--addr")+1]
	if r.nodes[addr] != nil {
		for _, n := range r.nodes {
			require.NoError(r.t, n.Kill())
		}
		clear(r.nodes)
	}
	inFolder := []string{"-c", `cd "$0" && exec bin/raftkv "$@"`, r.dir}
	n, err := cluster.StartProcess(r.t.Context(), "sh", append(inFolder, args...)...)
	require.NoError(r.t, err, "$ %s", line)
	r.t.Cleanup(func() { _ = n.Kill() })
	r.nodes[addr] = n
	r.t.Logf("$ %s", line)
}

// TestDocumentsNameWhatExists holds the documents to the names of the program:
// every experiment, setting and metric that they name exists, and each setting of a node is
// explained.
func TestDocumentsNameWhatExists(t *testing.T) {
	known := make(map[string]bool)
	settings := experiment.Settings{}
	for _, k := range slices.Concat(settings.All(), setting.List(&settings.Node)) {
		known[k.Name] = true
	}
	metrics := make(map[string]bool)
	for name := range node.MetricNames() {
		metrics[strings.Replace(name, "_nanos", "_seconds", 1)] = true
	}
	experiments, text := experiment.Names(), ""
	for _, path := range []string{"README.md", "docs/operating.md", "docs/settings.md"} {
		body := readDocument(t, path)
		text += body
		for _, m := range regexp.MustCompile("`raftbench run ([a-z-]+)[ `]").FindAllStringSubmatch(body, -1) {
			if !slices.Contains(experiments, m[1]) {
				t.Errorf("%s: there is no experiment %s", path, m[1])
			}
		}
		for _, section := range regexp.MustCompile(`(?s)\nSettings: (.*?)(?:\.|\n\n)`).FindAllStringSubmatch(body, -1) {
			for _, m := range regexp.MustCompile("`([a-z-]+)`").FindAllStringSubmatch(section[1], -1) {
				if !known[m[1]] {
					t.Errorf("%s: there is no setting %s", path, m[1])
				}
			}
		}
	}
	for _, m := range regexp.MustCompile("`([a-z]+(?:_[a-z]+)+)`").FindAllStringSubmatch(text, -1) {
		other := slices.Contains([]string{"applied_index", "value_omitted", "grpc_health_probe"}, m[1])
		if !other && !metrics[strings.TrimSuffix(strings.TrimPrefix(m[1], "raftlab_"), "_total")] {
			t.Errorf("there is no metric %s", m[1])
		}
	}
	for _, k := range setting.List(&settings.Node) {
		if !regexp.MustCompile("(`|--)"+k.Name+"[`= ]").MatchString(text) && k.Name != "id" {
			t.Errorf("no document explains the setting %s", k.Name)
		}
	}
}

// TestDocumentLinks follows the links between the repository's documents.
func TestDocumentLinks(t *testing.T) {
	links := 0
	for _, path := range documents(t) {
		for _, m := range regexp.MustCompile(`\]\(([^):#]+)\)`).FindAllStringSubmatch(readDocument(t, path), -1) {
			links++
			if _, err := os.Stat(filepath.Join("..", "..", filepath.Dir(path), m[1])); err != nil {
				t.Errorf("%s: link to %s: %v", path, m[1], err)
			}
		}
	}
	assert.GreaterOrEqual(t, links, 10, "%d links found, at least 10 expected", links)
}
