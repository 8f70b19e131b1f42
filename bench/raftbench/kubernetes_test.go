package raftbench

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/results"
)

const podExperiment = `name: pods
fixed: {topology: kubernetes, op: put, clients: 8, keys: 100}
vary: {storage: [memory, wal]}
measure: {repetitions: 1, warmup: 100ms, duration: 500ms, profile-duration: 1s}
ceiling: `

// podRun is a raftbench that measures in pods.
type podRun struct {
	cmd    *exec.Cmd
	dir    string
	stderr bytes.Buffer
}

// TestKubernetes measures in the cluster that the kubeconfig names.
func TestKubernetes(t *testing.T) {
	image := os.Getenv("RAFTLAB_IMAGE")
	if image == "" {
		t.Skip("needs a cluster: make test-kubernetes IMAGE=REF")
	}
	if out, err := exec.CommandContext(t.Context(), "kubectl", "version", "--request-timeout=5s").CombinedOutput(); err != nil {
		t.Skipf("kubectl reaches no cluster: %v: %s", err, out)
	}
	t.Run("cluster", func(t *testing.T) { followKubernetes(t, image) })

	start := func(t *testing.T, ceiling string, args ...string) *podRun {
		t.Helper()
		r := &podRun{dir: filepath.Join(t.TempDir(), "run")}
		args = append([]string{"run", experimentFile(t, podExperiment+ceiling), "--image", image, "--out", r.dir}, args...)
		r.cmd = exec.CommandContext(t.Context(), "../../bin/raftbench", args...)
		r.cmd.Stderr = &r.stderr
		require.NoError(t, r.cmd.Start())
		return r
	}

	t.Run("two at once", func(t *testing.T) {
		both := []*podRun{start(t, "echo", "--set", "tls=on"), start(t, "echo")}
		for _, r := range both {
			if err := r.cmd.Wait(); err != nil {
				t.Fatalf("%v: %s", err, &r.stderr)
			}
			run := r.record(t)
			for _, trial := range run.Trials {
				assert.Equal(t, results.OutcomeOK, trial.Outcome, "%s: %s", run.TrialName(&trial), trial.Problem)
				if trial.Kind == results.TrialProfile && (trial.Stages == nil || trial.Processes["node3"].CPUS == 0 ||
					!slices.ContainsFunc(trial.Profiles, func(p string) bool { return strings.HasSuffix(p, "node3/cpu.pb.gz") })) {
					t.Errorf("%s: stages %v, processes %v: %s", run.TrialName(&trial), trial.Stages, trial.Processes, trial.Warning)
				}
			}
			gone(t, run.ID, 30*time.Second)
		}
	})
	t.Run("generator is removed", func(t *testing.T) {
		r := start(t, "none", "--set", "storage=memory", "--repetitions", "3", "--duration", "10s", "--no-profiles")
		for len(r.record(t).Trials) == 0 {
			r.wait(t)
		}
		run := "raftbench-" + r.record(t).ID
		second := "pod/" + run + "-3-1" // the first servers only showed the machines
		kubectl(t, "wait", "--for=create", second, "--timeout=60s")
		kubectl(t, "wait", "--for=condition=Ready", second, "--timeout=60s")
		time.Sleep(5 * time.Second) // until the middle of its window
		kubectl(t, "delete", "pods", "--selector=job-name="+run, "--force", "--grace-period=0")
		if err := r.cmd.Wait(); err != nil {
			t.Fatalf("%v: %s", err, &r.stderr)
		}
		// A removed generator can have time to end its window. Otherwise the trial is repeated.
		valid := 0
		for _, trial := range r.record(t).Trials {
			t.Log(trial.Variant, trial.Repetition, trial.Outcome, trial.Problem)
			if trial.Outcome == results.OutcomeOK {
				valid++
			}
		}
		require.Equal(t, 3, valid)
	})
	t.Run("killed", func(t *testing.T) {
		r := start(t, "echo")
		for len(r.record(t).Trials) == 0 {
			r.wait(t)
		}
		require.NoError(t, r.cmd.Process.Kill())
		_ = r.cmd.Wait() // it was killed
		gone(t, r.record(t).ID, kube.Lease+30*time.Second)
	})
	t.Run("no such image", func(t *testing.T) {
		r := start(t, "echo", "--image", "localhost:1/none:1")
		if err := r.cmd.Wait(); err == nil || !strings.Contains(r.stderr.String(), "localhost:1/none:1") {
			t.Errorf("%v: %s", err, &r.stderr)
		}
	})
}

// followKubernetes runs the commands under "Run a cluster on Kubernetes" in docs/operating.md, in a
// namespace of its own. The first image can't be pulled.
func followKubernetes(t *testing.T, image string) {
	const namespace = "raftlab-test"
	config := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(config, []byte(kubectl(t, "config", "view", "--raw", "--minify", "--flatten")), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECONFIG", config)
	kubectl(t, "create", "namespace", namespace)
	t.Cleanup(func() {
		out, err := exec.Command("kubectl", "delete", "namespace", namespace, "--kubeconfig", config).CombinedOutput() //nolint:noctx // the test's has ended
		assert.NoError(t, err, "%v: %s", err, out)
	})
	kubectl(t, "config", "set-context", "--current", "--namespace="+namespace)
	r := newReader(t)
	docs, err := filepath.Abs("../../docs")
	require.NoError(t, err)
	require.NoError(t, os.Symlink(docs, filepath.Join(r.dir, "docs")))
	shell := func(commands string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands)
		cmd.Dir, cmd.Env = r.dir, append(r.env, "KUBECONFIG="+config)
		out, err := cmd.CombinedOutput()
		t.Logf("%s\n%s", commands, out)
		require.NoError(t, err)
		return string(out)
	}
	_, text, _ := strings.Cut(readDocument(t, "docs/operating.md"), "\n## Run a cluster on Kubernetes\n")
	text, _, _ = strings.Cut(text, "\n## ")
	repetitions := shellBlock.FindAllStringSubmatch(strings.ReplaceAll(text, "registry.example.org/raftlab:1", image), -1)
	require.Len(t, repetitions, 3, "not those to start, to use and to repair")
	_, begin, _ := strings.Cut(repetitions[0][2], "\n") // without make image
	const apply = "kubectl apply -f raftkv.yaml"
	prepare, settle, _ := strings.Cut(begin, apply)
	shell(prepare + "sed -i 's/cpu: 500m/cpu: 100m/' raftkv.yaml") // five pods fit on a small machine
	shell("sed 's,image: .*,image: localhost:1/none:1,' raftkv.yaml | kubectl apply -f -")
	kubectl(t, "wait", "--for=create", "pod/raftkv-3", "--timeout=60s")
	shell(apply + settle)
	shell("kubectl exec raftkv-2 -- /raftkv put greeting hello --exactly-once --timeout 1m")
	cluster := "kubectl exec raftkv-1 -- /raftkv cluster status | awk '/^cluster/ {print $2}'"
	first := shell(cluster)
	status := "kubectl exec raftkv-1 -- /raftkv cluster status"
	await := func(voters int) { // as the text says
		for strings.Count(shell(status), "  voter  ") != voters {
			time.Sleep(time.Second)
		}
	}
	for _, repetition := range repetitions[1:] {
		await(3)
		shell(repetition[2])
		shell(apply)
		got := shell("kubectl exec raftkv-1 -- /raftkv get greeting --read follower")
		assert.Equal(t, "hello", got, "greeting is %q", got)
		now := shell(cluster)
		assert.Equal(t, first, now, "%s is now %s", first, now)
		if now := shell(status); strings.Count(now, "  voter  ") != 3 || strings.Contains(now, "  learner  ") {
			t.Errorf("not three voters: %s", now)
		}
	}
	for _, replicas := range []int{5, 3} {
		kubectl(t, "scale", "statefulset/raftkv", fmt.Sprint("--replicas=", replicas))
		await(replicas)
	}
}

// Files that the documents make don't turn builds dirty.
func TestDocumentedFilesAreIgnored(t *testing.T) {
	if err := exec.CommandContext(t.Context(), "git", "rev-parse", "--git-dir").Run(); err != nil {
		t.Skip("this is no git repository")
	}
	for _, file := range []string{"data/1", "certs/ca.key", "raftkv.yaml", "saved.txt"} {
		cmd := exec.CommandContext(t.Context(), "git", "check-ignore", file)
		cmd.Dir = "../.."
		assert.NoError(t, cmd.Run(), "%s", file)
	}
}

// wait lets the run go on for a moment.
func (r *podRun) wait(t *testing.T) {
	t.Helper()
	time.Sleep(100 * time.Millisecond)
	require.NoError(t, t.Context().Err(), "the run did no trial")
}

// record is what the run has written so far.
func (r *podRun) record(t *testing.T) (run results.Run) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(r.dir, "run.json"))
	if os.IsNotExist(err) {
		return run
	}
	if err == nil {
		err = json.Unmarshal(data, &run)
	}
	require.NoError(t, err)
	return run
}

func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "kubectl", args...).CombinedOutput()
	require.NoError(t, err, "kubectl %v: %v: %s", args, err, out)
	return string(out)
}

// gone waits until the cluster has nothing of a run.
func gone(t *testing.T, id string, limit time.Duration) {
	t.Helper()
	began := time.Now()
	for {
		left := kubectl(t, "get", "jobs,statefulsets,secrets,pods,persistentvolumeclaims", "--output=name", "--ignore-not-found",
			"--selector=app.kubernetes.io/instance=raftbench-"+id)
		if left == "" {
			t.Logf("all was gone after %v", time.Since(began).Round(time.Second))
			return
		}
		require.LessOrEqual(t, time.Since(began), limit, "left after %v: %s", limit, left)
		time.Sleep(time.Second)
	}
}
