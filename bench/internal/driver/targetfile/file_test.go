package targetfile

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

func TestBuiltInFiles(t *testing.T) {
	guarantees := map[string][]string{
		"consul": {"raft-multiplier"},
		"etcd":   {"heartbeat-interval", "election-timeout"},
		"valkey": {"appendfsync", "down-after-milliseconds"},
	}
	require.Equal(t, []string{"consul", "etcd", "valkey"}, Names())
	for _, name := range Names() {
		f, err := Load(name)
		require.NoError(t, err)
		system := f.System()
		assert.Equal(t, name, system.Name)
		assert.Equal(t, name == "valkey", system.AsyncReplication)
		assert.NoError(t, setting.ValidateFields(system.Settings))
		for _, d := range f.settings {
			assert.NotEmpty(t, d.Help.Value, "help of %s in %s", d.name, name)
		}
		for _, key := range guarantees[name] {
			s, _ := setting.Lookup(system.Settings, key)
			assert.True(t, s.AffectsGuarantee, "%s of %s", key, name)
		}
	}
}

func TestConsulCredentials(t *testing.T) {
	seen := make(chan [3]string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); r.Method == http.MethodPut {
			seen <- [3]string{r.Header.Get("X-Consul-Token"), user, password}
		}
		http.Error(w, "Permission denied", http.StatusForbidden)
	}))
	defer server.Close()
	t.Setenv("CONSUL_HTTP_TOKEN", "made-up-token")
	t.Setenv("CONSUL_HTTP_AUTH", "me:made-up-password")
	f, err := Load("consul")
	require.NoError(t, err)
	system := f.System()
	connection := target.Connection{Endpoints: []string{server.URL}, Settings: system.Settings, External: true}
	require.ErrorContains(t, system.Check(t.Context(), connection, []byte("key-0")), "set CONSUL_HTTP_TOKEN")
	assert.Equal(t, [3]string{"made-up-token", "me", "made-up-password"}, <-seen)
}

func TestInvalidFiles(t *testing.T) {
	const (
		command  = fakeHead + "  command: ${bin} ${port} ${flags}\n" // up to line 5
		settings = command + "settings:\n"                           // up to line 6
	)
	for _, tt := range []struct{ source, want string }{
		{source: "", want: "the file is empty"},
		{source: command + "---\nput: x", want: "second YAML document"},
		{source: command + "setings: {}", want: `line 6: unknown key "setings" in a target file (did you mean settings?)`},
		{source: fakeHead + "  comand: x", want: `line 5: unknown key "comand" in start (did you mean command?)`},
		{source: command + "status: {cal: x}", want: `line 6: unknown key "cal" in status (did you mean call?)`},
		{source: command + "  setup: [{rn: x}]", want: `line 6: unknown key "rn" in an element of setup`},
		{source: command + "  pprof: ${relay.peer}", want: "line 6: ${relay.peer} forwards to ${port.peer}, on which"},
		{source: command + "  pprof: ${relay.host}", want: "line 6: ${relay.host} has no effect without a ${port.NAME}"},
		{source: command + "  pprof: ${relay.host} ${port.a} ${relay.a}", want: "cannot be combined with ${relay.host}"},
		{source: command + "  pprof: ${leader.port}", want: "line 6: ${leader.port} is available only under join"},
		{source: command + "  join: {after: [{until: x}]}", want: `line 6: step 1 of join.after requires either "run"`},
		{source: command + "  join: {before: [{run: x, each-node: true}]}", want: "each-node has no effect under join"},
		{source: command + "  join: {command: 'if'}", want: "line 6: the script has a syntax error"},
		{source: command + "  setup: x", want: "line 6: setup must be a list"},
		{source: command + "  storage: x", want: "line 6: storage must be a mapping"},
		{source: command + "  timeout: soon", want: "line 6: cannot unmarshal"},
		{source: command + "name: My Store", want: `line 6: the name "My Store" must start with a letter`},
		{source: command + "replication: async", want: `line 6: replication "async" is not one of`},

		{source: fakeHead, want: `start requires the key "command"`},
		{source: fakeHead + "  command: ${bin}", want: "line 5: the node must accept clients at 127.0.0.1:${port}"},
		{source: fakeHead + "  command: server ${port}", want: "line 4: bin has no effect"},
		{
			source: fakeHead + "  command: |\n    ${bin} ${port}\n    echo ${prot}",
			want:   "line 7: unknown placeholder ${prot} (did you mean port?)",
		},
		{source: command + "  files: {a: '${peers}'}", want: `line 6: ${peers} requires the key "peer"`},
		{source: command + "  files: {../a: x}", want: `line 6: the file "../a" must be a relative path`},
		{source: command + "  peer: ${peers}", want: "line 6: ${peers} must not be part of its own definition"},
		{source: command + "  storage: {wal: '${storage}'}", want: "line 6: ${storage} must not be part of its own"},
		{source: command + "  peer: x", want: "line 6: peer has no effect"},
		{source: command + "  storage: {wal: -fsync}", want: "line 6: storage has no effect without ${storage}"},
		{source: command + "  setup: [{until: x}]", want: `line 6: step 1 of setup requires either "run" or "call"`},
		{source: command + "  setup: [{run: x, until: (}]", want: "line 6: until: error parsing regexp"},
		{source: command + "  flag-check: {run: '${flags}', unknown: x}", want: "line 6: flag-check requires"},

		{source: settings + "  shards: [1]", want: "line 7: the setting shards has no effect; use it as ${shards}"},
		{
			source: fakeHead + "  command: ${bin} ${port}\nsettings:\n  --a: [1]",
			want:   "line 7: the setting --a has no effect without ${flags}",
		},
		{source: settings + "  port: [1]", want: "line 7: ${port} is a placeholder of raftbench"},
		{source: settings + "  --a: 1", want: "line 7: the setting --a must be a list"},
		{source: settings + "  --a: {try: [1]}", want: "line 7: the setting --a has no default"},
		{source: settings + "  --a: {defaults: 1}", want: `line 7: unknown key "defaults" in the setting --a (did you`},
		{source: settings + "  --a: {default: 1, type: integer}", want: `line 7: type "integer" is not one of`},
		{source: settings + "  --a: {default: x, type: int}", want: `line 7: a="x" is not an integer`},
		{source: settings + "  --a: {default: 1, min: few}", want: `line 7: the limit a="few" is not an integer`},
		{source: settings + "  --a: {default: 5, try: [0], min: 1}", want: "line 7: a=0 must be at least 1"},
		{source: settings + "  --a: {default: x, min: 1}", want: "line 7: min and max have no effect"},
		{source: settings + "  --a: {default: x, values: [y, z]}", want: `line 7: a="x" is not one of y, z`},
		{source: settings + "  --a: [x, 'y,z']", want: "line 7: the values of a must neither be empty nor contain"},
		{source: settings + "  --a: {default: 1, legacy: --b}", want: "line 7: legacy has no effect"},
		{source: settings + "  --a: [1]\n  A: [1]", want: `line 8: there already is a setting "a"`},
		{source: settings + "  --fake-bin: [x]", want: `line 7: there already is a setting "fake-bin"`},
	} {
		_, err := loadText(t, tt.source)
		if assert.ErrorContains(t, err, tt.want, tt.source) {
			assert.ErrorContains(t, err, "fake.yaml: ")
			assert.ErrorAs(t, err, new(*results.UsageError))
		}
	}
}

func TestSettingTypes(t *testing.T) {
	f := mustLoad(t, fakeHead+`  command: ${bin} ${port} ${flags}
settings:
  --count: [16, 1] # number of things
  --ratio: [1, 0.5]
  --on: [true]
  --wait: [100ms, 1s]
  --minute: [1m]
  --mode: [0755]
  --offset: [-1]
  --buffer: {default: 4KiB, type: size, guarantee: true}
`)
	for name, want := range map[string]string{
		"count": "N 16", "ratio": "N 1", "on": "bool true", "wait": "DUR 100ms", "buffer": "SIZE 4096",
		// Any other type would change these on their way to the server.
		"minute": "TEXT 1m", "mode": "TEXT 0755", "offset": "TEXT -1",
	} {
		s, _ := setting.Lookup(f.defaults, name)
		assert.Equal(t, want, s.Type()+" "+ServerValue(s), name)
		assert.Equal(t, name == "buffer", s.AffectsGuarantee, name)
	}

	settings := settingsOf(t, f, "ratio=2500000.5")
	ratio, _ := setting.Lookup(settings, "ratio")
	assert.Equal(t, "2500000.5", ServerValue(ratio))
	count, _ := setting.Lookup(settings, "count")
	assert.Equal(t, "number of things", count.Usage)
	assert.Equal(t, []string{"1"}, count.Candidates)
	assert.Error(t, count.Set("1.5"))
}

func TestCheckStart(t *testing.T) {
	f := mustLoad(t, "put: PUT /${key}\nget: GET /${key}\nstart: {bin: no-such-server, command: '${bin} ${port}'}")
	assert.ErrorContains(t, f.CheckStart(f.defaults),
		"no-such-server was not found on PATH or next to this program: install it, give its path with --set fake-bin=FILE")
	assert.NoError(t, f.CheckStart(settingsOf(t, f, "fake-bin="+shell)))

	f = mustLoad(t, fakeHead+"  command: ${bin} ${port} ${FAKE_LICENSE} $${OF_THE_SHELL}")
	assert.ErrorContains(t, f.CheckStart(f.defaults), "line 5: the environment variable FAKE_LICENSE is not set")
	t.Setenv("FAKE_LICENSE", "free")
	assert.NoError(t, f.CheckStart(f.defaults))
}
