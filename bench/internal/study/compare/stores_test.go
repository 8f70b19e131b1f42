package compare_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/bench/internal/testsupport/studytest"
)

// Each configuration of a store is a row, and only loads are groups.
func TestStoresTable(t *testing.T) {
	for _, tt := range []struct {
		name, source string
		groups, rows []string
	}{
		{
			name:   "two codecs",
			source: "vary: {codec: [proto, zero-copy], target: [raftkv, etcd], clients: [1, 64]}",
			groups: []string{"clients=1", "clients=64"},
			rows:   []string{"raftkv codec=proto", "etcd", "raftkv codec=zero-copy"},
		},
		{
			name:   "the default and another configuration under one load",
			source: "include: [{target: etcd}, {target: raftkv}, {target: raftkv, calls: batched}]",
			groups: []string{""},
			rows:   []string{"raftkv", "etcd", "raftkv calls=batched"},
		},
		{
			name:   "a setting that only one load has",
			source: "include: [{target: [raftkv, etcd]}, {target: [raftkv, etcd], storage: wal}]",
			groups: []string{"default settings", "storage=wal"},
			rows:   []string{"raftkv", "etcd"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			source := "name: stores\nbaseline: {target: raftkv}\n" + tt.source
			targets := experiment.NewRegistry()
			require.NoError(t, targets.AddSystem(fakestore.Stub("etcd", nil)))
			e, err := experiment.Parse([]byte(source), "stores.yaml", targets)
			require.NoError(t, err)
			r := &report.Report{Run: studytest.Simulate(t, e, 1)}
			all.Analyze(r)

			names := map[string][]string{}
			for _, row := range r.Findings.Tables[0].Rows {
				names[row.Group] = append(names[row.Group], row.Key.Flags())
				assert.NotEqual(t, row.IsBaseline, row.Change != nil, "it is compared with the baseline")
			}
			assert.Len(t, names, len(tt.groups))
			for _, group := range tt.groups {
				assert.ElementsMatch(t, tt.rows, names[group], "%q in %q", group, names)
			}
		})
	}
}
