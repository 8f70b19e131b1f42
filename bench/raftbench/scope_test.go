package raftbench

import (
	"bytes"
	"encoding/json"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/testutil"
)

// The tests in this file guard what the project was commissioned to be: its libraries, its layout
// and its four uses. Don't relax them to make a cleanup pass.

// The two programs use each required library in their own code, not just in tests or through a
// dependency.
func TestRequiredLibrariesAreUsed(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	imports := programImports(t)
	for _, library := range []string{
		"go.etcd.io/raft/v3",
		"google.golang.org/grpc",
		"google.golang.org/protobuf/proto",
		"github.com/HdrHistogram/hdrhistogram-go",
		"github.com/pkg/profile",
	} {
		assert.True(t, imports[library], "neither raftkv nor raftbench imports %s", library)
	}
}

// programImports returns the paths that are imported by this module's files in raftkv and raftbench.
// Blank imports don't count, so the compiler guarantees that each package is used.
func programImports(t *testing.T) map[string]bool {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles",
		"raftlab/cmd/raftkv", "raftlab/cmd/raftbench").Output()
	require.NoError(t, err)

	imports := map[string]bool{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var pkg struct {
			ImportPath string
			Dir        string
			GoFiles    []string
		}
		require.NoError(t, decoder.Decode(&pkg))
		if !strings.HasPrefix(pkg.ImportPath, "raftlab/") {
			continue
		}
		for _, name := range pkg.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(pkg.Dir, name), nil, parser.ImportsOnly)
			require.NoError(t, err)
			for _, spec := range file.Imports {
				path, err := strconv.Unquote(spec.Path.Value)
				require.NoError(t, err)
				if spec.Name == nil || spec.Name.Name != "_" {
					imports[path] = true
				}
			}
		}
	}
	return imports
}

func TestRequiredDirectoriesExist(t *testing.T) {
	for _, dir := range []string{"kv", "transport", "bench", "proto", "cmd", "profiles", "docs"} {
		assert.DirExists(t, filepath.Join("..", "..", dir))
	}
}

// Batching, message-size limits, chunking and the topology are flags of a run.
func TestRequiredSettingsAreConfigurable(t *testing.T) {
	testutil.SkipIfShort(t)
	newSandbox(t).checkFlags("bin/raftbench run --batching none --max-message-size 1MiB --chunking paced " +
		"--chunk-size 64KiB --topology in-process")
}

// Each use is shown in a block that TestReadme runs.
func TestDocumentsShowRequiredUses(t *testing.T) {
	for path, patterns := range map[string][]string{
		"README.md": {
			`^bin/raftbench run .*-d 10s`, `^bin/raftbench run .*--chunk-size \w+,\w+`,
			`^go test .*-bench Cluster`,
		},
		"docs/tuning.md": {`^bin/raftbench run --topology simulated `},
		"docs/operating.md": {
			`^bin/raftkv serve --id 3 `, `^bin/raftkv cluster init`, `^bin/raftkv put `, `^bin/raftkv get `,
		},
		"docs/benchmarks.md": {`^go tool benchstat `, `^go test .*-cpuprofile `},
	} {
		var executed []string
		for _, block := range shellBlocks(readDocument(t, path)) {
			if block.skipReason == "" {
				executed = append(executed, strings.Split(block.commands, "\n")...)
			}
		}
		for _, pattern := range patterns {
			found := slices.ContainsFunc(executed, regexp.MustCompile(pattern).MatchString)
			assert.True(t, found, "%s has no tested command that matches %s", path, pattern)
		}
	}
}

// The README's `make bench` measures all parts of the overview and leaves a report.
func TestMakeBench(t *testing.T) {
	testutil.SkipIfShort(t)
	require.Regexp(t, "(?m)^make bench\\b", readDocument(t, "README.md"))

	// The target's own command runs in a sandbox, where TestMain has already built the programs.
	dryRun := exec.CommandContext(t.Context(), "make", "--dry-run", "--no-print-directory", "--old-file=build",
		"bench", "FLAGS=--warmup 50ms --duration 300ms --repetitions 1 --no-profiles")
	dryRun.Dir = "../.."
	command, err := dryRun.Output()
	require.NoError(t, err)
	measure, flushes := strings.CutPrefix(string(command), "sync\n") // which would hold up other tests
	assert.True(t, flushes, "the build must reach the disk before fsyncs are timed")
	sh := newSandbox(t)
	sh.execute(strings.TrimSpace(measure))

	latest := filepath.Join(sh.dir, runsRoot, rundir.LatestLink)
	assert.FileExists(t, filepath.Join(latest, "report.html"))
	for _, part := range overview.Parts {
		run, err := rundir.Read(filepath.Join(latest, part.ID))
		require.NoError(t, err)
		assert.True(t, run.Complete, part.Experiment)
	}
}
