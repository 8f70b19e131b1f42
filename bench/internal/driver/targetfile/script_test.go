package targetfile

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver/service"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/subprocess"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
)

const serveCommand = "  command: ${bin} fake -port ${port}\n"

// idleNode returns the first node of a cluster that has not been started.
func idleNode(t *testing.T, f *File, nodes int) *node {
	t.Helper()
	d := &deployment{file: f, config: f.doc.Start, dataDir: t.TempDir()}
	d.Nodes = nodes
	d.Settings = settingsOf(t, f)
	d.applySettings()
	for id := 1; id <= nodes; id++ {
		_, err := d.addNode(id)
		require.NoError(t, err)
	}
	return d.nodes[0]
}

func TestValueIsNeverCode(t *testing.T) {
	const value = "a  b $(echo ran) `echo ran` \"c\" 'd' \\ * ${id}\necho ran"
	t.Setenv("FAKE_VALUE", value)
	n := idleNode(t, mustLoad(t, fakeHead+serveCommand+"  peer: ${id} ${FAKE_VALUE}\n  files: {a: '${peers}'}\n"), 1)
	for script, want := range map[string]string{
		`printf '[%s]' ${FAKE_VALUE}`:                      "[" + value + "]",
		`printf '[%s]' "<${FAKE_VALUE}>"`:                  "[<" + value + ">]",
		`printf '[%s]' '<${FAKE_VALUE}>'`:                  "[<" + value + ">]",
		`printf '[%s]' "$(printf %s ${FAKE_VALUE})"`:       "[" + value + "]",
		`printf '[%s]' "$(printf %s "${FAKE_VALUE}")"`:     "[" + value + "]",
		`printf '[%s]' ${unset:-${FAKE_VALUE}}`:            "[" + value + "]",
		`printf '[%s]' "it's" ${peers}`:                    "[it's][1 " + value + "]",
		"cat <<END\n'${FAKE_VALUE}'\nEND":                  "'" + value + "'\n",
		"cat <<'END'\n$a ${id}\nEND":                       "$a 1\n",
		"# it's ${FAKE_VALUE}\necho $((${id} + ${nodes}))": "2\n",
		`a=1; echo $${a}; env | grep -ci raftbench_ || :`:  "1\n0\n",
	} {
		output, err := n.run(testutil.Context(t), service.Text{Value: script})
		require.NoError(t, err, script)
		assert.Equal(t, want, output, script)
	}

	for script, want := range map[string]string{
		"echo $((${FAKE_VALUE}))":         "its value must be an integer",
		`echo \${FAKE_VALUE}`:             "remove the backslash",
		"cat <<'END'\n${FAKE_VALUE}\nEND": "the delimiter's quotes",
	} {
		_, err := n.run(testutil.Context(t), service.Text{Value: script})
		require.ErrorContains(t, err, want, script)
		assert.True(t, load.IsPermanent(err), script)
	}
}

func TestScriptSyntaxIsCheckedOnLoad(t *testing.T) {
	_, err := loadText(t, fakeHead+serveCommand+"  setup: [{run: 'echo \"a'}]\n")
	assert.ErrorContains(t, err, "line 6: the script has a syntax error at 1:6")
}

func TestValuesInSetupCallsAreEscaped(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprintf(w, "%s|%s", r.URL.Query().Get("q"), body)
	}))
	defer server.Close()
	t.Setenv("FAKE_VALUE", `a "b" &c=${HOME}`)
	n := idleNode(t, mustLoad(t, fakeHead+serveCommand+"  peer: '\"n${id}\"'\n  files: {a: '${peers}'}\n"), 2)
	n.ports["port"] = strings.TrimPrefix(server.Listener.Addr().String(), loopback)

	var step setupStep
	step.Call.Value = `POST /?q=${FAKE_VALUE} {"v": "${FAKE_VALUE}", "peers": [${peers}]}`
	step.Until.Value = `^${FAKE_VALUE}\|\{"v": "a \\"b\\" \\u0026c=\$\{HOME\}", "peers": \["n1","n2"\]\}$`
	require.NoError(t, n.try(testutil.Context(t), step, n))

	t.Setenv("FAKE_VALUE", "${key}")
	assert.ErrorContains(t, n.try(testutil.Context(t), step, n), "must not contain a placeholder")
}

func TestQuorumIsAMajority(t *testing.T) {
	f := mustLoad(t, fakeHead+serveCommand)
	for nodes, want := range map[int]string{1: "1", 2: "2", 3: "2", 4: "3", 5: "3"} {
		assert.Equal(t, want, idleNode(t, f, nodes).expand(service.Text{Value: "${quorum}"}), "%d nodes", nodes)
	}
}

func TestFormsOfTheServerCommand(t *testing.T) {
	const serve = "fake -port ${port}"
	for command, replacesShell := range map[string]bool{
		"nice -n 1 \\\n${bin} " + serve:                   false,
		"A=1 \\\n${bin} " + serve:                         true,
		`true; "${bin}" ` + serve + " -label 'a;b' # end": true,
	} {
		f := mustLoad(t, fakeHead+fmt.Sprintf("  command: %q\n", command))
		servers, _, err := startCluster(testutil.Context(t), t, f, target.Cluster{Nodes: 1})
		require.NoError(t, err, command)
		if replacesShell {
			assert.Equal(t, servers.Processes[0].PID, invocationOf(t, servers.Endpoints[0]).PID, command)
		}
	}
}

func TestScriptsStayOutOfTheProcessList(t *testing.T) {
	t.Setenv("FAKE_TOKEN", "correct-horse")
	f := mustLoad(t, fakeHead+"  command: echo ${FAKE_TOKEN} literal-horse >token; ${bin} fake -port ${port}\n")
	servers, _, err := startCluster(testutil.Context(t), t, f, target.Cluster{Nodes: 1})
	require.NoError(t, err)
	assert.Equal(t, "correct-horse literal-horse\n", fetch(t, servers.Endpoints[0], "/file/token"))
	assert.NotContains(t, strings.Join(invocationOf(t, servers.Endpoints[0]).Env, " "), "horse")
	assert.NotContains(t, strings.Join(servers.Processes[0].Environment(), " "), "horse")

	tree := subprocess.Tree(servers.Processes[0].PID)
	if len(tree) == 0 {
		t.Skip("this system has no /proc")
	}
	for _, p := range tree {
		cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID))
		require.NoError(t, err)
		assert.NotContains(t, string(cmdline), "horse")
	}
}

// Errors cut and reflow the output that they quote. Not a byte of a secret may remain, wherever the
// cut falls; here, secrets consist of the letters Q and Z.
func TestErrorsDoNotRevealPartsOfSecrets(t *testing.T) {
	const (
		script = `printf '%0295d%s\n' 0 ${FAKE_TOKEN}; printf '%s%0395d\n' ${FAKE_TOKEN} 0`
		use    = "  environment: {A: '${FAKE_TOKEN}'}\n"
	)
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, strings.Repeat("0", 365)+os.Getenv("FAKE_TOKEN"), http.StatusBadRequest)
	}))
	defer echo.Close()
	port := service.Text{Value: strings.TrimPrefix(echo.Listener.Addr().String(), loopback)}

	for _, token := range []string{"QZ.QZ.QZ.QZ.QZ.", strings.Repeat("QZ.", 200), "QZ.Q\n  ZQ.Z\nQZ.Z\n"} {
		t.Setenv("FAKE_TOKEN", token)
		check := func(err error) {
			t.Helper()
			require.ErrorContains(t, err, "0000")
			assert.NotRegexp(t, "[QZ]", err.Error())
		}
		n := idleNode(t, mustLoad(t, fakeHead+serveCommand+use), 1)
		for _, step := range []setupStep{
			{Run: service.Text{Value: script + "; exit 1"}},
			{Run: service.Text{Value: script}, Until: service.Text{Value: "accepted ${FAKE_TOKEN}"}},
			{Call: service.Text{Value: "GET /"}, Port: port},
		} {
			check(n.try(testutil.Context(t), step, n))
		}

		f := mustLoad(t, fakeHead+fmt.Sprintf("  command: %q\n", script+"; exit 1; ${bin} ${port}"))
		_, _, err := startCluster(testutil.Context(t), t, f, target.Cluster{Nodes: 1})
		check(err)
	}
}
