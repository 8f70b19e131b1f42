package experiment

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

// ownSettings are those of a system.
type ownSettings struct {
	Shards int    `setting:"shards" min:"1" usage:"locks of the map"`
	Colour string `setting:"colour" usage:"of the box"`
}

// addSystems adds mystore and remote until the test ends.
func addSystems(t *testing.T) {
	t.Helper()
	connect := func(context.Context, target.Connection) (target.Client, error) { return nil, nil }
	start := func(context.Context, target.Cluster) (*target.Servers, error) { return nil, nil }
	t.Cleanup(func() { driver.Systems = nil })
	require.NoError(t, RegisterSystem(target.System{Name: "mystore", Usage: "a map", Start: start, Connect: connect, Settings: &ownSettings{Shards: 4}}))
	require.NoError(t, RegisterSystem(target.System{Name: "remote", Connect: connect}))
}

// Experiments know the settings of a system, and say which of raftlab's it does not have.
func TestSystems(t *testing.T) {
	addSystems(t)
	const head = "name: x\nfixed: {topology: processes, op: get}\n"
	for _, c := range []struct{ source, set, want string }{
		{head + "vary: {shards: [4, 16]}\n", "target=mystore", "axes shards\nv01 shards=4\nv02 shards=16\n"},
		{
			head + "vary: {calls: [unary, batched], target: [raftkv, mystore]}\nceiling: none\n", "shards=8",
			"axes calls target\nv01 calls=unary/target=raftkv\nv02 target=mystore\nv03 calls=batched/target=raftkv\n",
		},
		{head + "vary: {calls: [unary, batched]}\n", "target=mystore", "axes calls\nv01 default\n"},
		{head, "shards=8", "--set shards=8 has no effect without target mystore"},
		{head, "shards=0", "--set shards: shards=0 must be at least 1"},
		{head + "vary: {target: [mystore]}\n", "read=stale", "--set read=stale is for raftkv: leave it out. The command show --fields lists the settings of target mystore"},
		{head + "vary: {target: [mystore]}\n", "calls=unary", "axes target\nv01 target=mystore\n"}, // it makes them anyway
		{head + "vary: {target: [mystore]}\n", "events=partition 1 at 0s for 1ms", "no variant is possible: target mystore has only the events kill, restart and pause"},
		{head + "vary: {target: [mystore]}\n", "events=kill 1 at 0s; restart killed at 1ms", "axes target\nv01 target=mystore\n"},
		{head, "target=other", "--set target: target=\"other\" is not one of raftkv, direct, echo, mystore, remote; docs/targets.md says how to add a service"},
		{head + "each:\n  codec: [proto]\n", "target=mystore", "experiment x compares settings of raftkv, which target mystore lacks: add --vary with its own"},
		{head, "target=remote", "no variant is possible: target remote is not started by this program: start it, and name it with --endpoints"},
		{"name: x\nvary: {shards: [4, 16]}\n", "target=mystore", "axes shards\nv01 shards=4\nv02 shards=16\n"}, // in processes of its own
		{"name: x\nfixed: {topology: in-process}\n", "target=mystore", "no variant is possible: target mystore has processes of its own, or runs at --endpoints: not topology in-process"},
	} {
		e := parse(t, c.source)
		key, value, _ := strings.Cut(c.set, "=")
		err := e.Set(key, value)
		got := ""
		if err == nil {
			var m *Matrix
			if m, err = Expand(e); err == nil {
				got = matrixText(m)
			}
		}
		if err != nil {
			got = err.Error()
		}
		assert.Equal(t, c.want, got, "%s%s", c.source, c.set)
	}
}

// The failover of a system doesn't tell of raftkv's settings, which its operator does not know.
func TestSystemFails(t *testing.T) {
	addSystems(t)
	e, err := Load("failover")
	require.NoError(t, err)
	require.NoError(t, e.Set("target", "mystore"))
	m, err := Expand(e)
	require.NoError(t, err)
	assert.NotEmpty(t, m.Skipped)
	assert.NotRegexp(t, "election-ticks|attempt-timeout", fmt.Sprint(m.Skipped))
}

// A ranking changes the settings of a system one at a time. The first values are the baseline, whatever the
// defaults, and raftkv's settings are left out.
func TestSystemIsRanked(t *testing.T) {
	addSystems(t)
	e, err := Load("settings")
	require.NoError(t, err)
	require.NoError(t, e.Set("target", "mystore"))
	require.NoError(t, e.SetVary("shards", []string{"8", "2", "1"}))
	require.NoError(t, e.SetVary("colour", []string{"red", "blue"}))
	m, err := Expand(e)
	require.NoError(t, err)
	var got []string
	for _, v := range m.Variants {
		got = append(got, fmt.Sprint(v.Role, v.Settings.SystemSettings(), " against ", v.BaselineID))
	}
	assert.Equal(t, []string{
		"measured&{8 red} against ", "measured&{2 red} against v01", "measured&{1 red} against v01",
		"measured&{8 blue} against v01", "aa&{8 red} against v01",
	}, got)
	assert.Empty(t, m.Skipped)
}

// A system whose settings name values to try is ranked without --vary, which replaces them.
func TestSystemRanksItself(t *testing.T) {
	type ranked struct {
		Threads int    `setting:"threads" try:"2,8" usage:"of the server"`
		Sync    string `setting:"fsync" values:"none,each" try:"each" usage:"of the log"`
		Port    int    `setting:"port" usage:"has no values to try"`
	}
	for _, c := range []struct{ vary, want string }{
		{"", "v02 threads=2 against v01\nv03 threads=8 against v01\nv04 fsync=each against v01\n"},
		{"5", "v02 fsync=each against v01\nv03 threads=5 against v01\n"},
	} {
		addSystems(t)
		own := target.System{Name: "own", Start: driver.Systems[0].Start, Connect: driver.Systems[0].Connect, Settings: &ranked{Threads: 4, Sync: "none"}}
		require.NoError(t, RegisterSystem(own))
		e, err := Load("settings")
		require.NoError(t, err)
		require.NoError(t, e.Set("target", "own"))
		if c.vary != "" {
			require.NoError(t, e.SetVary("threads", []string{c.vary}))
		}
		m, err := Expand(e)
		require.NoError(t, err)
		assert.Contains(t, matrixText(m), "v01 default baseline\n"+c.want+"v0")
		driver.Systems = nil
	}
}

// Each variant has its own copy of a system's settings. Its record leaves out raftlab's.
func TestSystemSettings(t *testing.T) {
	addSystems(t)
	m, err := Expand(parse(t, "name: x\nfixed: {topology: processes, target: mystore}\nvary: {shards: [8, 16]}\n"))
	require.NoError(t, err)
	require.Len(t, m.Variants, 2)
	for i, want := range []int{8, 16} {
		assert.Equal(t, &ownSettings{Shards: want}, m.Variants[i].Settings.SystemSettings())
		assert.NotContains(t, m.Variants[i].Config, "batching")
		assert.Contains(t, m.Variants[i].Config, "nodes")
	}
	code, err := GoCode(&m.Variants[0].Variant)
	assert.NoError(t, err)
	assert.Empty(t, code)
}

// A comparison of servers doesn't start with the path of one that isn't there.
func TestSystemWithoutItsProgram(t *testing.T) {
	type settings struct {
		Bin cluster.Program `setting:"mystore-bin" usage:"the server"`
	}
	addSystems(t)
	require.NoError(t, RegisterSystem(target.System{Name: "own", Connect: driver.Systems[0].Connect, Settings: &settings{}}))
	e := parse(t, "name: x\n")
	require.NoError(t, e.Set("target", "own"))
	require.NoError(t, e.SetVary("mystore-bin", []string{"/bin/sh"}))
	assert.EqualError(t, e.SetVary("mystore-bin", []string{"/bin/sh", "/typo"}),
		`--vary mystore-bin: mystore-bin="/typo" is not an executable file: stat /typo: no such file or directory`)
}

// Systems may share the name of a setting, also with raftkv. Each has its own values to try.
func TestSystemsShareNames(t *testing.T) {
	addSystems(t)
	type runtime struct {
		Shards     int `setting:"shards" min:"1" usage:"of the store"`
		GOMAXPROCS int `setting:"gomaxprocs" try:"3" usage:"of the servers"`
	}
	other := target.System{Name: "other", Start: driver.Systems[0].Start, Connect: driver.Systems[0].Connect, Settings: &runtime{Shards: 2}}
	require.NoError(t, RegisterSystem(other))
	for system, want := range map[string]string{"mystore": "&{5 }", "other": "&{5 7}"} {
		e := parse(t, "name: x\nfixed: {shards: 5, gomaxprocs: 7}\n")
		require.NoError(t, e.Set("target", system))
		m, err := Expand(e)
		require.NoError(t, err)
		assert.Equal(t, want, fmt.Sprint(m.Variants[0].Settings.SystemSettings()))
	}
	assert.Equal(t, &runtime{Shards: 2}, other.Settings)
}

func TestAddSystemRefuses(t *testing.T) {
	addSystems(t)
	connect := driver.Systems[0].Connect
	for _, c := range []struct {
		system target.System
		want   string
	}{
		{target.System{Name: "My Store"}, `target "My Store": the name must be lower-case letters, digits and dashes`},
		{target.System{Name: "mystore"}, "target mystore: there is one already"},
		{target.System{Name: "other"}, "target other: Connect is missing"},
		{target.System{Name: "other", Connect: connect, Settings: ownSettings{}}, "target other: Settings is a experiment.ownSettings, not a pointer to a struct"},
		{target.System{Name: "other", Connect: connect, Settings: &load.Config{}}, "target other: there is a setting clients already"},
		{target.System{Name: "other", Connect: connect, Settings: &ownSettings{}}, "target other: Settings: shards=0 must be at least 1"},
	} {
		assert.EqualError(t, RegisterSystem(c.system), c.want)
	}
}
