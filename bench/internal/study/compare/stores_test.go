package compare_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/bench/internal/testsupport/studytest"
)

// Each configuration of a store is a row, and only loads are columns.
func TestStoresTable(t *testing.T) {
	for _, tt := range []struct {
		name, source   string
		headings, rows []string
	}{
		{
			name:     "two codecs",
			source:   "vary: {codec: [proto, zero-copy], target: [raftkv, etcd], clients: [1, 64]}",
			headings: []string{"ops/s", "clients=1", "clients=64"},
			rows:     []string{"raftkv codec=proto", "etcd", "raftkv codec=zero-copy"},
		},
		{
			name:     "the default and another configuration under one load",
			source:   "include: [{target: etcd}, {target: raftkv}, {target: raftkv, calls: batched}]",
			headings: []string{"store", "ops/s"},
			rows:     []string{"raftkv", "etcd", "raftkv calls=batched"},
		},
		{
			name:     "a setting that only one load has",
			source:   "include: [{target: [raftkv, etcd]}, {target: [raftkv, etcd], storage: wal}]",
			headings: []string{"ops/s", "storage=memory", "storage=wal"},
			rows:     []string{"raftkv", "etcd"},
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

			table := r.Findings.Tables[0]
			assert.Equal(t, tt.headings, table.Headings())
			var names []string
			for i, row := range table.Rows {
				names = append(names, row[0])
				assert.NotContains(t, row, doc.Missing)
				if i > 0 {
					assert.Contains(t, row[1], "(", "it is compared with the first row")
				}
			}
			assert.Equal(t, tt.rows, names)
		})
	}
}
