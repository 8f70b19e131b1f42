package builtin

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// Each tag of a Design names a setting of raftkv, which has its strategies, and the design has that setting's value.
func TestDesignFollowsTheSettingsThatItNames(t *testing.T) {
	for _, declared := range setting.List(new(target.Design)) {
		c := cluster.Config{Node: node.DefaultConfig()}
		own, ok := setting.Lookup(&c.Node, declared.Name)
		require.True(t, ok, declared.Name)
		assert.Subset(t, own.Values, declared.Values, declared.Name)

		values := own.Values
		if own.GoType().Kind() == reflect.Bool {
			values = []string{"false", "true"}
		}
		if len(values) == 0 && own.Set("7777") != nil && own.Set("7777/s") != nil {
			require.NoError(t, own.Set("7ms"))
		}
		for _, value := range append([]string{own.String()}, values...) {
			require.NoError(t, own.Set(value))
			described, _ := setting.Lookup(new(design(&c, nil, cluster.FirstLeader)), declared.Name)
			assert.Equal(t, value, described.String(), declared.Name)
		}
	}
}
