package programtest

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/raftbench"
	"raftlab/bench/target"
	"raftlab/internal/cli"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

type flagSettings struct {
	Quota   setting.Size `setting:"quota" aliases:"space" usage:"size of the store" source:"--quota-bytes"`
	PreVote bool         `setting:"pre-vote" usage:"ask before an election" source:"--pre-vote"`
}

// flagLab has two toy programs that record their flags. The target "open" accepts any flag, unlike "closed".
type flagLab struct {
	mu    sync.Mutex
	flags []string // the target and its flags, for each distinct cluster
}

func (l *flagLab) system(name string) target.System {
	s := system()
	toy := *s.Program
	asToy := func(p *target.Process) *target.Process {
		plain := *p
		plain.Settings = &settings{Flaw: "none"}
		return &plain
	}
	s.Name, s.Settings = name, &flagSettings{Quota: 1 << 20, PreVote: true}
	s.Program.AcceptsAnyFlag = name == "open"
	s.Program.Version = func(context.Context, string) string { return "1.2.3" }
	s.Program.Connect = func(ctx context.Context, p *target.Process) (target.Client, error) {
		return toy.Connect(ctx, asToy(p))
	}
	s.Program.Args = func(p *target.Process) ([]string, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.flags = append(l.flags, strings.Join(append([]string{name}, p.Flags...), " "))
		l.flags = slices.Compact(slices.Sorted(slices.Values(l.flags)))
		return toy.Args(asToy(p))
	}
	return s
}

// command runs a command line, and returns its output with single spaces.
func (l *flagLab) command(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	var out bytes.Buffer
	code = raftbench.Run(t.Context(), append([]string{"raftbench"}, args...), &out, &out,
		l.system("open"), l.system("closed"))
	return code, strings.Join(strings.Fields(out.String()), " ")
}

// measure runs a brief load with some flags, and returns its directory and its record.
func (l *flagLab) measure(t *testing.T, flags ...string) (dir string, stored *results.Run) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "run")
	brief := strings.Fields("run --nodes 1 -c 1 --keys 1 -d 100ms --warmup 0s --repetitions 1 --no-profiles --out")
	code, output := l.command(t, slices.Concat(brief, []string{dir}, flags)...)
	require.Zero(t, code, output)
	stored, err := rundir.Read(dir)
	require.NoError(t, err)
	return dir, stored
}

func TestFlagsReachTheProgramAndItsRecord(t *testing.T) {
	var l flagLab
	dir, stored := l.measure(t, "--target", "open", "--fast", "--pre-vote", "--offset", "-1", "--level=debug",
		"--set", "gates=<b>=1,c=2", "--set", "--rate=5")
	want := []string{"open --pre-vote=true --rate=5 --fast=true --gates=<b>=1,c=2 --level=debug --offset=-1"}
	assert.Equal(t, want, l.flags, "the quota is left to the server")
	config := stored.Variants[0].Config
	assert.Subset(t, config, map[string]string{"fast": "true", "pre-vote": "true", "--rate": "5", "rate": "0"})
	assert.NotContains(t, config, "quota", "the server may have another default")

	page, err := os.ReadFile(filepath.Join(dir, "report.html"))
	require.NoError(t, err)
	assert.Contains(t, string(page), "&lt;b&gt;=1,c=2")
	assert.NotContains(t, string(page), "<b>=1")
	_, output := l.command(t, "report", dir)
	assert.Regexp(t, `the server open 1\.2\.3 \(SHA-256 [0-9a-f]{12}\)`, output)

	var repeated flagLab
	other := filepath.Join(t.TempDir(), "run")
	code, output := repeated.command(t,
		append(stored.Request.Words()[1:], "--out", other, "--quota", "2KiB", "--more", "1")...)
	require.Zero(t, code, output)
	assert.Equal(t, []string{"open --quota-bytes=2048 --pre-vote=true --rate=5 --fast=true --gates=<b>=1,c=2 " +
		"--level=debug --more=1 --offset=-1"}, repeated.flags)
	_, output = l.command(t, "compare", dir, other)
	assert.Contains(t, output, "more not set 1 quota not set 2KiB")
}

func TestListedFlagWithItsDashesIsTheSameSetting(t *testing.T) {
	var l flagLab
	_, stored := l.measure(t, "--target", "open", "--set", "--quota-bytes=2048")
	assert.Equal(t, []string{"open --quota-bytes=2048"}, l.flags)
	assert.Equal(t, "2KiB", stored.Variants[0].Config["quota"])
}

func TestUnlistedFlagIsAnAxisOfTheTargetsThatAcceptIt(t *testing.T) {
	testutil.SkipIfShort(t)
	var l flagLab
	_, stored := l.measure(t, "--target", "closed,open", "--retention", `0,"1,2"`, "--space", "1MiB")
	assert.Equal(t, []string{
		"closed --quota-bytes=1048576",
		"open --quota-bytes=1048576 --retention=0",
		"open --quota-bytes=1048576 --retention=1,2",
	}, l.flags)
	var names []string
	for _, v := range stored.MeasuredVariants() {
		names = append(names, v.Name)
	}
	assert.Equal(t, []string{"target=closed", "target=open retention=0", "target=open retention=1,2"}, names)
}

func TestMistakesWithTheFlagsOfAProgram(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"experiment.yaml": "name: x\nfixed: {target: open, log-file: a}",
		"preset.yaml":     "target: open\n--log-file: a",
		"binary.yaml":     "target: open\nserver-bin: a",
		"option.yaml":     "target: open\noptions: [{name: quota, settings: [server-bin]}]",
	} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
	const onlyAsFlag = "log-file is not a listed setting, and other flags of target=open are accepted only on the " +
		"command line; use --set "
	for args, want := range map[string]string{
		"experiment.yaml":              onlyAsFlag + "log-file=VALUE",
		"experiment.yaml --log-file b": onlyAsFlag,
		"--preset preset.yaml":         onlyAsFlag + "--log-file=VALUE",
		"--preset binary.yaml":         "server-bin names a program to run",
		"--preset option.yaml":         "server-bin names a program to run",

		"--xyzzy 3":                     "unknown flag --xyzzy; see raftbench run --help",
		"--target closed --chunksize 1": "unknown flag --chunksize (did you mean --chunk-size?)",
		"--target closed --set xyzzy=1": `unknown setting "xyzzy"`,
		"--target open --verfy":         "--verify?); to pass the flag to the server, use --set --verfy=VALUE",
		"--target open --link-dealy 1s": "(did you mean link-delay?)",
		"--target open --set warmup=1s": "describes the measurement",
		"--target open --batching none": "batching=none applies only to raftkv",
		"--target open --set level=":    "level must not be empty",
		"--target open --limit 1,024":   "may mean the one value 1024",

		"--target open --quota 1KiB --quota-bytes 5": "because both set --quota-bytes of target=open",
		"--target open --level 1 --set --level=2":    "because both set --level of target=open",
		"--target open --explain":                    "the server of target=open runs only in real time",
		"--target open --server-bin missing":         "server-bin missing is not an executable file",
		"--target open,raftkv --server-bin a":        "server-bin=a cannot be the server of each of open and raftkv",
	} {
		var l flagLab
		code, output := l.command(t, append([]string{"run"}, strings.Fields(args)...)...)
		assert.Equal(t, cli.ExitUsage, code, args)
		assert.Contains(t, output, want, args)
	}
}
