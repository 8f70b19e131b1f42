package raftbench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver/kube"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
)

const podExperiment = `name: pods
fixed: {topology: kubernetes, op: put, clients: 8, keys: 100}
vary: {storage: [memory, wal]}
measure: {repetitions: 1, warmup: 100ms, duration: 3s, profile-duration: 3s}
`

// TestKubernetes runs experiments in the cluster of the current kubeconfig context.
func TestKubernetes(t *testing.T) {
	image := os.Getenv("RAFTLAB_IMAGE")
	if image == "" {
		t.Skip("needs a cluster: make test-kubernetes IMAGE=REF")
	}
	out, err := exec.CommandContext(t.Context(), "kubectl", "version", "--request-timeout=5s").CombinedOutput()
	if err != nil {
		t.Skipf("kubectl cannot reach a cluster: %v: %s", err, out)
	}

	t.Run("operating guide", func(t *testing.T) { testOperatingGuide(t, image) })
	t.Run("concurrent runs", func(t *testing.T) { testConcurrentPodRuns(t, image) })
	t.Run("generator is deleted", func(t *testing.T) { testGeneratorDeletion(t, image) })
	t.Run("raftbench is killed", func(t *testing.T) {
		r := startPodRun(t, image)
		r.waitForFirstTrial(t)
		require.NoError(t, r.cmd.Process.Kill())
		_ = r.cmd.Wait() // it was killed
		waitForCleanup(t, r.read(t).ID, kube.Lease+30*time.Second)
	})
	t.Run("missing image", func(t *testing.T) {
		const missing = "localhost:1/none:1"
		r := startPodRun(t, missing)
		assert.Error(t, r.cmd.Wait())
		assert.Contains(t, r.stderr.String(), missing)
	})
}

func testConcurrentPodRuns(t *testing.T, image string) {
	for _, r := range []*podRun{startPodRun(t, image, "--set", "tls=on"), startPodRun(t, image)} {
		require.NoError(t, r.cmd.Wait(), "%s", &r.stderr)
		run := r.read(t)
		for _, trial := range run.Trials {
			name := run.TrialName(&trial)
			assert.Equal(t, results.OutcomeOK, trial.Outcome, "%s: %s", name, trial.Problem)
			if trial.Kind == results.TrialProfile {
				assert.NotNil(t, trial.Stages, "%s: %s", name, trial.Warnings.String())
				assert.Positive(t, trial.Processes["node3"].CPUS, "%s: %s", name, trial.Warnings.String())
				assert.Regexp(t, "(follower-2|node3)/cpu.pb.gz", strings.Join(trial.Profiles, " "),
					"%s: %s", name, trial.Warnings.String())
			}
		}
		waitForCleanup(t, run.ID, 30*time.Second)
	}
}

// testGeneratorDeletion deletes the pod of the load generator in the middle of a trial. It compares
// two loads, because a plain load retries nothing.
func testGeneratorDeletion(t *testing.T, image string) {
	r := startPodRun(t, image,
		"--set", "storage=memory", "--clients", "8,9", "--repetitions", "2", "--duration", "10s", "--no-profiles")
	r.waitForFirstTrial(t)

	// The second trial uses the third cluster, because the first served only to inspect the hosts.
	job := "raftbench-" + r.read(t).ID
	pod := "pod/" + job + "-3-1"
	kubectl(t, "wait", "--for=create", pod, "--timeout=60s")
	kubectl(t, "wait", "--for=condition=Ready", pod, "--timeout=60s")
	time.Sleep(5 * time.Second) // until the middle of the window
	kubectl(t, "delete", "pods", "--selector=job-name="+job, "--force", "--grace-period=0")
	require.NoError(t, r.cmd.Wait(), "%s", &r.stderr)

	// Either the deleted generator had time to finish its window, or the trial was retried.
	run := r.read(t)
	valid := map[string][]int{}
	for _, trial := range run.Trials {
		t.Log(trial.Variant, trial.Repetition, trial.Outcome, trial.Problem)
		if trial.Outcome == results.OutcomeOK {
			valid[trial.Variant] = append(valid[trial.Variant], trial.Repetition)
		}
	}
	require.NotEmpty(t, run.Variants)
	for _, variant := range run.Variants {
		assert.Equal(t, []int{1, 2}, valid[variant.ID], "valid repetitions of %s", variant.ID)
	}
}

// manifestCommands returns the indented blocks in the comments of the manifests in docs/deploy. They start a
// cluster, repair it and use it.
func manifestCommands(t *testing.T) []string {
	t.Helper()
	const indent = "#     "
	text := readDocument(t, "docs/deploy/kubernetes.yaml") + readDocument(t, "docs/deploy/kubernetes-client.yaml")
	var blocks []string
	for _, block := range regexp.MustCompile(`(?m)(^`+indent+`.*\n)+`).FindAllString(text, -1) {
		blocks = append(blocks, strings.ReplaceAll(block, indent, ""))
	}
	require.Len(t, blocks, 3)
	return blocks
}

// This much of the manifests' commands can be checked without a cluster.
func TestManifestCommandsParse(t *testing.T) {
	for _, commands := range manifestCommands(t) {
		out, err := exec.CommandContext(t.Context(), "sh", "-n", "-c", commands).CombinedOutput()
		assert.NoError(t, err, "%s%s", commands, out)
	}
}

// testOperatingGuide runs the commands in the comments of the manifests in docs/deploy. It
// first deploys an image that cannot be pulled, to check that the cluster recovers from that.
func testOperatingGuide(t *testing.T, image string) {
	useTemporaryNamespace(t)
	sh := newSandbox(t)
	docs, err := filepath.Abs("../../docs")
	require.NoError(t, err)
	require.NoError(t, os.Symlink(docs, filepath.Join(sh.dir, "docs")))
	shell := func(commands string) string {
		t.Helper()
		// kubectl rollout status waits forever for a pod that cannot start.
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()
		cmd := sh.command(ctx, "set -e\n"+commands)
		cmd.WaitDelay = time.Second // a kubectl that outlives the shell ends with the namespace
		out, err := cmd.CombinedOutput()
		t.Logf("%s\n%s", commands, out)
		if err != nil {
			t.Fatalf("%v; the pods are:\n%s", err, kubectl(t, "get", "pods", "--output=custom-columns=NAME:.metadata.name,"+
				"WAITING:..state.waiting.reason,LAST ERROR:..lastState.terminated.message"))
		}
		return string(out)
	}

	blocks := manifestCommands(t)
	for i := range blocks {
		blocks[i] = strings.ReplaceAll(blocks[i], "registry.example.org/raftlab:1", image)
	}

	const (
		apply     = "kubectl apply -f raftkv.yaml"
		status    = "kubectl exec raftkv-1 -- /raftkv cluster status"
		clusterID = status + " 2>/dev/null | awk '/^cluster/ {print $2}'"

		waitForHealth = "until " + status + " >/dev/null 2>&1; do sleep 1; done"
	)
	waitForVoters := func(voters int) {
		for strings.Count(shell(status+" || true"), "  voter  ") != voters {
			time.Sleep(time.Second)
		}
	}

	_, start, _ := strings.Cut(blocks[0], "\n") // skip "make image"
	beforeApply, afterApply, _ := strings.Cut(start, apply)
	shell(beforeApply + "sed -i.bak 's/cpu: 500m/cpu: 100m/' raftkv.yaml") // so that five pods fit on a small host
	shell("sed 's,image: .*,image: localhost:1/none:1,' raftkv.yaml | kubectl apply -f -")
	kubectl(t, "wait", "--for=create", "pod/raftkv-3", "--timeout=60s")
	shell(apply + strings.Replace(afterApply, status, waitForHealth, 1))
	shell("kubectl exec raftkv-2 -- /raftkv put greeting hello --exactly-once --timeout 1m")
	originalID := shell(clusterID)

	for _, block := range blocks[1:] {
		waitForVoters(3) // as the guide says
		shell(block)
		shell(apply)
		assert.Equal(t, "hello", shell("kubectl exec raftkv-1 -- /raftkv get greeting --read follower"))
		assert.Equal(t, originalID, shell(clusterID))
		members := shell(waitForHealth + "; " + status)
		assert.Equal(t, 3, strings.Count(members, "  voter  "), members)
		assert.NotContains(t, members, "  learner  ")
	}
	for _, replicas := range []int{5, 3} {
		kubectl(t, "scale", "statefulset/raftkv", fmt.Sprint("--replicas=", replicas))
		waitForVoters(replicas)
	}
}

// useTemporaryNamespace points KUBECONFIG at a new namespace, which is deleted when the test ends.
func useTemporaryNamespace(t *testing.T) {
	t.Helper()
	const namespace = "raftlab-test"
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	current := kubectl(t, "config", "view", "--raw", "--minify", "--flatten")
	require.NoError(t, os.WriteFile(kubeconfig, []byte(current), 0o600))
	t.Setenv("KUBECONFIG", kubeconfig)

	kubectl(t, "create", "namespace", namespace)
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		cmd := exec.CommandContext(ctx, "kubectl", "delete", "namespace", namespace, "--kubeconfig", kubeconfig)
		out, err := cmd.CombinedOutput()
		assert.NoError(t, err, "%s", out)
	})
	kubectl(t, "config", "set-context", "--current", "--namespace="+namespace)
}

// podRun is a raftbench process that runs podExperiment.
type podRun struct {
	cmd    *exec.Cmd
	dir    string
	stderr bytes.Buffer
}

func startPodRun(t *testing.T, image string, flags ...string) *podRun {
	t.Helper()
	r := &podRun{dir: newRunPath(t)}
	args := append([]string{"run", experimentFile(t, podExperiment), "--image", image, "--out", r.dir}, flags...)
	// Unlike the binary in binDir, this one has the same build as the image.
	r.cmd = exec.CommandContext(t.Context(), "../../bin/raftbench", args...)
	r.cmd.Stderr = &r.stderr
	require.NoError(t, r.cmd.Start())
	return r
}

func (r *podRun) waitForFirstTrial(t *testing.T) {
	t.Helper()
	for len(r.read(t).Trials) == 0 {
		time.Sleep(100 * time.Millisecond)
		require.NoError(t, t.Context().Err(), "the run completed no trial")
	}
}

// read returns what the run has recorded so far, which may be nothing.
func (r *podRun) read(t *testing.T) *results.Run {
	t.Helper()
	run, err := rundir.Read(r.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return &results.Run{}
	}
	require.NoError(t, err)
	return run
}

func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "kubectl", args...).CombinedOutput()
	require.NoError(t, err, "kubectl %v: %s", args, out)
	return string(out)
}

// waitForCleanup waits until all Kubernetes objects of a run have been deleted.
func waitForCleanup(t *testing.T, runID string, timeout time.Duration) {
	t.Helper()
	start := time.Now()
	for {
		remaining := kubectl(t, "get", "jobs,statefulsets,secrets,pods,persistentvolumeclaims",
			"--output=name", "--ignore-not-found", "--selector=app.kubernetes.io/instance=raftbench-"+runID)
		if remaining == "" {
			t.Logf("all objects were deleted after %v", time.Since(start).Round(time.Second))
			return
		}
		require.LessOrEqual(t, time.Since(start), timeout, "remaining objects: %s", remaining)
		time.Sleep(time.Second)
	}
}
