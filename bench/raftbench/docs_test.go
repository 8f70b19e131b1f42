package raftbench

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/stats"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// documents returns the paths of all Markdown documents, relative to the root of the repository.
func documents(t *testing.T) []string {
	t.Helper()
	pages, err := fs.Glob(os.DirFS("../.."), "docs/*.md")
	require.NoError(t, err)
	return append([]string{"README.md", "CHANGELOG.md", "CONTRIBUTING.md"}, pages...)
}

var (
	shellBlockPattern      = regexp.MustCompile("(?s)(?:<!-- not run: ([^\n]*) -->\n)?```sh\n(.*?)\n```")
	continuationPattern    = regexp.MustCompile(` \\\n *`)
	inlineCommandPattern   = regexp.MustCompile("`((?:bin/)?raft(?:kv|bench) [^`|>]*)")
	indentedCommandPattern = regexp.MustCompile(`(?m)^    (?:bin/|raftkv |raftbench |make |go |benchstat ).*`)
)

// shellBlock is a fenced code block of shell commands.
type shellBlock struct {
	commands   string
	skipReason string // from a preceding comment <!-- not run: REASON -->
}

func shellBlocks(text string) []shellBlock {
	var blocks []shellBlock
	for _, match := range shellBlockPattern.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, shellBlock{skipReason: match[1], commands: match[2]})
	}
	return blocks
}

// findAll returns the first submatch of every match of a pattern.
func findAll(pattern *regexp.Regexp, text string) []string {
	var found []string
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

// TestReadme runs the shell blocks of all documents line by line, as a newcomer would, but on free
// ports. Every command must succeed and print something. For blocks that are marked "not run", and
// for commands in the prose, it checks only that the flags exist.
func TestReadme(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, path := range documents(t) {
		if path == "docs/tutorial.md" {
			continue // see TestTutorial
		}
		t.Run(strings.TrimPrefix(path, "docs/"), func(t *testing.T) {
			text := readDocument(t, path)
			sh := newSandbox(t)
			executed := 0
			for _, block := range shellBlocks(text) {
				unwrapped := continuationPattern.ReplaceAllString(block.commands, " ")
				for line := range strings.SplitSeq(unwrapped, "\n") {
					if block.skipReason != "" {
						t.Logf("not run, %s: %s", block.skipReason, line)
						sh.checkFlags(line)
						continue
					}
					sh.execute(line)
					executed++
				}
			}

			if path != "CHANGELOG.md" { // it mentions flags that have been removed
				for _, line := range findAll(inlineCommandPattern, text) {
					sh.checkFlags(line)
				}
			}
			assert.Empty(t, indentedCommandPattern.FindAllString(text, -1), "commands belong in fenced sh blocks")
			if path == "README.md" {
				assert.GreaterOrEqual(t, executed, 3, "number of commands that were run")
			}
		})
	}
}

// The documented Go test passes in a module of its own, which the commands after it set up.
func TestDocumentedGoTest(t *testing.T) {
	testutil.SkipIfShort(t)
	_, text, _ := strings.Cut(readDocument(t, "docs/operating.md"), "\n```go\n")
	source, text, _ := strings.Cut(text, "```")
	blocks := shellBlocks(text)
	require.NotEmpty(t, blocks)

	m := newUserModule(t)
	m.write("leader_test.go", source)
	require.Contains(t, m.run(blocks[0].commands), "--- PASS")
}

// tutorialStep is a shell block of the tutorial.
type tutorialStep struct {
	commands string
	output   []string // the lines of the text block that directly follows it, if any
}

// tutorialSteps returns the steps of the tutorial, except for those that are marked "not run".
func tutorialSteps(t *testing.T) []tutorialStep {
	t.Helper()
	text := readDocument(t, "docs/tutorial.md")
	stepPattern := regexp.MustCompile(shellBlockPattern.String() + "(?:\n\n```text\n(.*?)\n```)?")
	var steps []tutorialStep
	outputs := 0
	for _, match := range stepPattern.FindAllStringSubmatch(text, -1) {
		if skipReason := match[1]; skipReason != "" {
			t.Logf("not run, %s: %s", skipReason, match[2])
			continue
		}
		step := tutorialStep{commands: match[2]}
		if output := match[3]; output != "" {
			step.output = strings.Split(output, "\n")
			outputs++
		}
		steps = append(steps, step)
	}
	require.Positive(t, outputs, "the pattern finds no output")
	require.Equal(t, strings.Count(text, "```text"), outputs, "each text block must directly follow a shell block")
	return steps
}

// TestTutorial types the commands of docs/tutorial.md into a shell. After each step, "cluster status
// --watch" must print the lines that the tutorial shows.
func TestTutorial(t *testing.T) {
	testutil.SkipIfShort(t)
	steps := tutorialSteps(t)
	// A leader that is starved of CPU for one second is deposed, which changes the output.
	retry(t, func(try *attempt) {
		// On a random loopback address, no other process uses the ports of the page.
		host := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), rand.IntN(250), 1+rand.IntN(250))
		dir := t.TempDir()
		typeLine, stop := startInteractiveShell(t, dir, "RAFTKV_ENDPOINTS="+host+":21001")
		defer stop()

		var watched []byte
		for _, step := range steps {
			commands := strings.ReplaceAll(step.commands, "127.0.0.1", host)
			if strings.HasSuffix(commands, "--watch") {
				// The reader runs this in another terminal, once a node is up.
				commands = "until bin/raftkv cluster status; do sleep 0.1; done\n" + commands + " > watched &"
			}
			typeLine(commands)

			offset := len(watched)
			for _, want := range step.output {
				pattern := watchLinePattern(want)
				appeared := func() bool {
					watched, _ = os.ReadFile(filepath.Join(dir, "watched")) // it does not exist at first
					return pattern.Match(watched[offset:])
				}
				for deadline := time.Now().Add(30 * time.Second); !appeared(); time.Sleep(100 * time.Millisecond) {
					if time.Now().After(deadline) {
						try.Errorf("%s\ndid not print %q, but:\n%s", commands, want, watched[offset:])
						return
					}
				}
			}
		}
		t.Logf("%s", watched)
	})
}

// watchLinePattern matches a documented line of output. Any node may win an election, in any term.
func watchLinePattern(line string) *regexp.Regexp {
	const anyLeader = `node \d is the leader in term \d+`
	pattern := regexp.MustCompile(anyLeader).ReplaceAllString(regexp.QuoteMeta(line), anyLeader)
	return regexp.MustCompile("  " + pattern + "\n")
}

// startInteractiveShell starts bash in dir, where bin refers to binDir. stop ends the shell, which
// then kills its background jobs.
func startInteractiveShell(t *testing.T, dir string, env ...string) (typeLine func(string), stop func()) {
	t.Helper()
	require.NoError(t, os.Symlink(binDir, filepath.Join(dir, "bin")))
	var output bytes.Buffer
	shell := exec.Command("bash") //nolint:noctx // killing it would skip its EXIT trap
	shell.Dir = dir
	shell.Env = append(os.Environ(), env...)
	shell.Stdout = &output
	shell.Stderr = &output
	stdin, err := shell.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, shell.Start())

	// If a write fails, the test notices that the expected output is missing.
	typeLine = func(line string) { _, _ = io.WriteString(stdin, line+"\n") }
	typeLine("trap 'kill -KILL $(jobs -p)' EXIT")
	return typeLine, func() {
		_ = stdin.Close()
		_ = shell.Wait() // its last command may have failed
		t.Logf("%s", &output)
	}
}

func readDocument(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", path))
	require.NoError(t, err)
	return string(text)
}

// Every experiment, setting and metric that the documents name exists, and every setting of a node
// is documented.
func TestDocumentedNamesExist(t *testing.T) {
	var (
		experimentPattern = regexp.MustCompile("`raftbench run ([a-z][a-z-]*)[ `]")
		settingPattern    = regexp.MustCompile("`([a-z]+(?:-[a-z]+)+)`")
		metricPattern     = regexp.MustCompile("`([a-z]+(?:_[a-z]+)+)`")
	)
	settings := experiment.DefaultSettings(withLibraries())
	nodeSettings := setting.List(&settings.Node)
	isSetting := make(map[string]bool)
	for _, s := range slices.Concat(settings.All(), nodeSettings) {
		isSetting[s.Name] = true
		for _, value := range slices.Concat(s.Values, s.Aliases) { // such as early-apply, which looks like a name
			isSetting[value] = true
		}
	}
	isSetting["real-target"] = true // a key of a preset, which looks like a setting
	for _, name := range experiment.PresetNames() {
		isSetting[name] = true
	}
	for _, action := range eventscript.Actions() {
		isSetting[string(action)] = true
	}
	isMetric := make(map[string]bool)
	for name := range node.MetricNames() {
		isMetric[strings.Replace(name, "_nanos", "_seconds", 1)] = true
	}
	// These belong to other software.
	notMetrics := []string{
		"election_timeout_max", "election_timeout_min", "snapshot_policy",
		"max_in_snapshot_log_to_keep", "max_payload_entries", "snapshot_max_chunk_size", "stream_append", "tcp_rmem",
		"etcd_disk_wal_fsync_duration_seconds",
	}

	var allText strings.Builder
	for _, path := range []string{"README.md", "docs/operating.md", "docs/tuning.md", "docs/benchmarks.md"} {
		text := readDocument(t, path)
		allText.WriteString(text)
		assert.Subset(t, experiment.Names(), findAll(experimentPattern, text), "experiments in %s", path)
		for _, name := range findAll(metricPattern, text) {
			baseName := strings.TrimSuffix(strings.TrimPrefix(name, "raftlab_"), "_total")
			assert.True(t, isMetric[baseName] || slices.Contains(notMetrics, name), "%s: there is no metric %s", path, name)
		}
	}

	for _, path := range []string{"docs/tuning.md", "docs/accuracy.md", "docs/libraries.md"} {
		for _, name := range findAll(settingPattern, readDocument(t, path)) {
			assert.True(t, isSetting[name], "%s: there is no setting %s", path, name)
		}
	}
	for _, s := range nodeSettings {
		isDocumented := regexp.MustCompile("(`|--)" + s.Name + "[`= ]").MatchString(allText.String())
		assert.True(t, isDocumented || s.Name == "id", "no document explains the setting %s", s.Name)
	}
}

var (
	linkPattern        = regexp.MustCompile(`\]\(([^):]+)\)`)
	codeBlockPattern   = regexp.MustCompile("(?s)```.*?```")
	headingPattern     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuationPattern = regexp.MustCompile(`[^\pL\pN _-]`)
)

// anchors returns the URL fragments that GitHub derives from the headings of a document.
func anchors(text string) []string {
	var fragments []string
	for _, heading := range findAll(headingPattern, codeBlockPattern.ReplaceAllString(text, "")) {
		words := punctuationPattern.ReplaceAllString(strings.ToLower(heading), "")
		fragments = append(fragments, strings.ReplaceAll(words, " ", "-"))
	}
	return fragments
}

// The relative links in all documents point to files and headings that exist, and every document has
// a link to it in another one.
func TestDocumentLinks(t *testing.T) {
	t.Parallel()
	isLinked := map[string]bool{"README.md": true}
	anchorsOf := map[string][]string{}
	for _, path := range documents(t) {
		prose := codeBlockPattern.ReplaceAllString(readDocument(t, path), "")
		for _, link := range findAll(linkPattern, prose) {
			file, fragment, hasFragment := strings.Cut(link, "#")
			target := path
			if file != "" {
				target = filepath.Join(filepath.Dir(path), file)
				isLinked[target] = true
			}
			_, err := os.Stat(filepath.Join("..", "..", target))
			if assert.NoError(t, err, "link in %s", path) && hasFragment {
				if anchorsOf[target] == nil {
					anchorsOf[target] = anchors(readDocument(t, target))
				}
				assert.Contains(t, anchorsOf[target], fragment, "link to %s in %s", link, path)
			}
		}
	}
	for _, path := range documents(t) {
		assert.True(t, isLinked[path], "no document links to %s", path)
	}
}

// The table of the README has exactly one row for every other document.
func TestDocumentIndex(t *testing.T) {
	rowPattern := regexp.MustCompile(`(?m)^\| \[[^]]+` + linkPattern.String())
	listed := append(findAll(rowPattern, readDocument(t, "README.md")), "README.md")
	assert.ElementsMatch(t, documents(t), listed, "list A has the documents, and list B the rows in README.md")
}

// Git ignores the files that the documented commands create, so they do not make builds dirty.
func TestDocumentedFilesAreIgnored(t *testing.T) {
	if err := exec.CommandContext(t.Context(), "git", "rev-parse", "--git-dir").Run(); err != nil {
		t.Skip("not in a git repository")
	}
	for _, file := range []string{"data/1", "certs/ca.key", "raftkv.yaml", "saved.txt"} {
		cmd := exec.CommandContext(t.Context(), "git", "check-ignore", file)
		cmd.Dir = "../.."
		assert.NoError(t, cmd.Run(), file)
	}
}

// TestReadme runs each experiment once and in a shortened form, so it would not notice the flags that
// keep a documented run from giving a result.
func TestDocumentedRunsGiveResults(t *testing.T) {
	runPattern := regexp.MustCompile(`(?m)^(bin/raftbench run .*)`)
	repetitionsPattern := regexp.MustCompile(`--repetitions[ =](\d+)`)
	for _, path := range documents(t) {
		for _, line := range findAll(runPattern, readDocument(t, path)) {
			assert.NotContains(t, line, "--out", "%s: the command would fail the second time", path)
			if strings.Contains(line, " --profile ") {
				continue // its result is the profile, not a verdict
			}
			for _, text := range findAll(repetitionsPattern, line) {
				repetitions, err := strconv.Atoi(text)
				require.NoError(t, err)
				assert.GreaterOrEqual(t, repetitions, stats.MinRepetitions, "%s: %s would be inconclusive", path, line)
			}
		}
	}
}
