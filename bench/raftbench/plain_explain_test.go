package raftbench

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/internal/testutil"
)

func TestPlainLoadPointsToExplain(t *testing.T) {
	file := experimentFile(t, "name: x\nfixed: {clients: 4}\n")
	for _, tt := range []struct{ args, want string }{
		{args: "", want: "--explain"},
		{args: "--rate 9 -d 1m --repetitions 1 --out x --format csv", want: "--rate 9 --explain"},
		{args: "--topology in-process --preset three-zones", want: "--preset three-zones --explain"},
		{args: "--set topology=simulated --cores 4", want: "--cores 4 --explain"},
		{args: "-d 30s --events join_at_20s", want: "--events 'join at 20s' --duration 30s --explain"},
		{args: "--events pause_leader_at_1s_for_1s"},
		{args: "--target etcd"},
		{args: "--endpoints 127.0.0.1:1"},
		{args: "--gogc 50"},
		{args: "--server-bin old"},
		{args: "--profile-kind mutex"},
		{args: file},
	} {
		args := strings.Fields(tt.args)
		name := file
		if tt.args != file {
			name = ""
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "_", " ")
			}
		}
		f := &runFlags{targets: experiment.NewRegistry()}
		require.NoError(t, f.targets.AddSystem(fakestore.Stub("etcd", nil)))
		cmd := f.command()
		require.NoError(t, cmd.ParseFlags(args))
		_, m, err := f.expand(cmd, name)
		require.NoError(t, err, tt.args)
		var got string
		if next, ok := resolve.Explanation(f.newRequest(cmd, name), &m.Variants[0], f.targets); ok {
			_, got, _ = strings.Cut(next.String(), " run ")
		}
		assert.Equal(t, tt.want, got, tt.args)
	}
}

func TestFullLinkIsNotBlamedOnClients(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksConclusions)
	args := strings.Fields("run --topology simulated --cores 0 --link-bandwidth 100kB/s --value-size 8KiB --rate 30 -c 4")
	_, stdout, stderr := raftbench(t.Context(), append(args, "--out", filepath.Join(t.TempDir(), "run"))...)
	assert.Contains(t, unwrap(stdout), "overloaded", stderr)
	assert.NotContains(t, unwrap(stdout), "try --clients")
	assert.Regexp(t, `(?s)\nExplain .* --explain\n`, stdout)
}

func TestShortHelpShowsExplain(t *testing.T) {
	_, help, _ := raftbench(t.Context(), "run", "--help")
	assert.Regexp(t, `raftbench run .* --explain\n`, help)
}
