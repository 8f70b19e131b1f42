package kube

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"raftlab/kv/node"
)

// object is the subset of a Kubernetes object that the tests inspect.
type object struct {
	Kind string
	Spec struct {
		Template struct {
			Metadata struct{ Labels, Annotations map[string]string }
			Spec     struct {
				Containers []struct{ Command []string }
			}
		}
	}
}

func parseObjects(t *testing.T, text string) (all []object) {
	t.Helper()
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o object
		if err := decoder.Decode(&o); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatalf("%v in %s", err, text)
		}
		all = append(all, o)
	}
}

// The manifest in docs/deploy contains no Job, which could not be applied again after a change, and
// raftkv accepts its flags.
func TestManifest(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/deploy/kubernetes.yaml")
	require.NoError(t, err)
	var kinds []string
	for _, o := range parseObjects(t, string(text)) {
		kinds = append(kinds, o.Kind)
		for _, container := range o.Spec.Template.Spec.Containers {
			cfg := node.DefaultConfig()
			for _, flag := range container.Command[2:] {
				flag = strings.ReplaceAll(flag, "$(REPLICAS)", "3")
				name, value, _ := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
				assert.NoError(t, cfg.Set(name, value))
			}
			cfg.ID = 1
			assert.NoError(t, cfg.Effective().Validate())
		}
	}
	assert.Contains(t, string(text), "{name: TMPDIR, value: /data}", "raftkv load needs it, and the root is read-only")
	assert.NotContains(t, string(text), "emptyDir:", "it blocks kubectl drain")
	assert.Equal(t, "Service PodDisruptionBudget StatefulSet", strings.Join(kinds, " "))
}

// The pods opt out of service meshes and of eviction by autoscalers, which would disturb a
// measurement.
func TestPodsOptOutOfMeshesAndAutoscalers(t *testing.T) {
	for _, name := range []string{"generator", "servers"} {
		var text bytes.Buffer
		values := manifestValues{JobName: "r", SetName: "s", Generator: &manifestValues{JobName: "r"}}
		require.NoError(t, manifests.ExecuteTemplate(&text, name, values))
		pod := parseObjects(t, text.String())[0].Spec.Template.Metadata
		for key, want := range map[string]string{
			"sidecar.istio.io/inject":                        "false",
			"istio.io/dataplane-mode":                        "none",
			"linkerd.io/inject":                              "disabled",
			"cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
			"karpenter.sh/do-not-disrupt":                    "true",
		} {
			assert.Equal(t, want, pod.Labels[key]+pod.Annotations[key], "%s: %s is missing", name, key)
		}
	}
}

// If the pods cannot start, Start fails immediately with the reason.
func TestStartReportsWhyPodsFail(t *testing.T) {
	const forbidden = "Error from server (Forbidden): jobs.batch is forbidden: " +
		"User \"x\" cannot patch resource \"jobs\""
	const waiting = `{"items": [{"metadata": {"name": "p"}, "status": {"containerStatuses": [{"state": {"waiting": ` +
		`{"reason": "ErrImagePull", "message": "registry.example/x:1: not found"}}}]}}]}`
	const exited = `{"items": [{"metadata": {"name": "p"}, "spec": {"restartPolicy": "Always"}, "status": ` +
		`{"containerStatuses": [{"state": {"terminated": {"reason": "Error", "message": "unknown flag: --x\n"}}}]}}]}`
	const quota = `{"items": [{"involvedObject": {"name": "raftbench-1a-0"}, "message": "exceeded quota: small"}]}`
	for name, c := range map[string]struct{ patch, pods, events, want string }{
		"no permission":    {patch: "echo '" + forbidden + "' >&2; exit 1", pods: "{}", events: "{}", want: forbidden},
		"no such image":    {pods: waiting, events: "{}", want: "pod p: ErrImagePull: registry.example/x:1: not found"},
		"exits on startup": {pods: exited, events: "{}", want: "pod p: container exited: unknown flag: --x"},
		"quota":            {pods: "{}", events: quota, want: "exceeded quota: small"},
	} {
		t.Run(name, func(t *testing.T) {
			deleted := fakeKubectl(t, "patch*) "+c.patch+" ;;\n"+
				"'get pods') echo '"+strings.ReplaceAll(c.pods, `\n`, `\\n`)+"' ;;\n"+
				"'get events') echo '"+c.events+"' ;;")
			_, err := Start(t.Context(), "1a", "registry.example/x:1", 3)
			require.ErrorContains(t, err, c.want)
			require.Contains(t, deleted(), "delete job raftbench-1a")
		})
	}
}

// fakeKubectl puts a shell script named kubectl on PATH, which matches "$1 $2" against the given
// case clauses. The returned function reports the delete commands that the script has received.
func fakeKubectl(t *testing.T, cases string) (deleted func() string) {
	t.Helper()
	dir := t.TempDir()
	script := "#!/bin/sh\ncase \"$1 $2\" in\n" + cases + "\n" +
		"delete*) echo \"$@\" >> " + filepath.Join(dir, "deleted") + " ;;\nesac\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "kubectl"), []byte(script), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return func() string {
		text, err := os.ReadFile(filepath.Join(dir, "deleted"))
		require.NoError(t, err)
		return string(text)
	}
}

// Ready pods are reached through forwarded ports, and are deleted by Close.
func TestPodsStart(t *testing.T) {
	deleted := fakeKubectl(t, readyPodClause+
		"port-forward*) echo 'Forwarding from 127.0.0.1:9 -> 21010'; exec sleep 60 ;;")
	p, err := Start(t.Context(), "1a", "registry.example/x:1", 1)
	require.NoError(t, err)
	assert.Equal(t, 1, p.NumHosts())
	assert.True(t, p.Colocated())
	assert.Equal(t, 2, p.NumPods())
	addr, stop, err := p.ForwardGenerator(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "127.0.0.1:9", addr)
	stop()
	s, err := p.startServers(t.Context(), serverSpec{Replicas: 1, Command: []string{"/raftkv"}})
	require.NoError(t, err)
	assert.Equal(t, "10.0.0.1:21001", s.addr(0, clientPort))
	require.NoError(t, s.Close())
	require.NoError(t, p.Close())
	assert.Contains(t, deleted(), "delete statefulset raftbench-1a-2")
	assert.Contains(t, deleted(), "delete job raftbench-1a")
}

// Every pod that serves a load generator, including the placeholders, requires the token of its run,
// which Kubernetes never sees.
func TestGeneratorsRequireTheTokenOfTheRun(t *testing.T) {
	path := filepath.Join(t.TempDir(), "manifests.yaml")
	fakeKubectl(t, readyPodClause+"create*) (echo ---; cat) >> "+path+" ;;")
	start := func() string {
		p, err := Start(t.Context(), "1a", "registry.example/x:1", 1)
		require.NoError(t, err)
		require.NoError(t, p.Close())
		return p.GeneratorToken()
	}
	token := start()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.NotContains(t, string(text), token)
	objects := parseObjects(t, string(text))
	require.Len(t, objects, 2)
	for _, o := range objects {
		assert.Contains(t, o.Spec.Template.Spec.Containers[0].Command, "--token-sha256="+TokenDigest(token), o.Kind)
	}
	assert.NotEqual(t, token, start())
}
