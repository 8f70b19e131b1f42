package experiment

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

func TestWhichCeilingIsAdded(t *testing.T) {
	for source, want := range map[string]string{
		"fixed: {value-size: 64KiB}":                          results.RoleTCP,
		"fixed: {value-size: 64KiB, calls: batched, op: get}": results.RoleTCP,
		"fixed: {value-size: 63KiB}":                          results.RoleEcho,
		"fixed: {value-size: 64KiB, link-delay: 1ms}":         results.RoleEcho,
		"fixed: {value-size: 64KiB, topology: kubernetes}":    results.RoleEcho,
		"fixed: {value-size: 64KiB, large-value-size: 1MiB}":  results.RoleEcho,
		"fixed: {value-size: 64KiB, rate: 100}":               "",
		"fixed: {value-size: 64KiB, target: direct}":          "",
		"fixed: {value-size: 64KiB}\nceiling: echo":           results.RoleEcho,
		"fixed: {value-size: 64KiB}\nceiling: tcp":            results.RoleTCP,
		"fixed: {value-size: 63KiB}\nceiling: tcp":            "",
		"fixed: {value-size: 64KiB}\nceiling: none":           "",
	} {
		m := mustExpand(t, parse(t, "name: x\n"+source))
		var roles strings.Builder
		for _, v := range m.Variants[1:] {
			roles.WriteString(v.Role)
		}
		assert.Equal(t, want, roles.String(), source)
	}
}

// Variants share a plain-TCP reference if they differ only in raftkv's settings. Puts and gets don't,
// because only puts are replicated.
func TestTCPReferenceHasTheSameWorkload(t *testing.T) {
	m := mustExpand(t, parse(t, `
name: x
fixed: {value-size: 1MiB, topology: processes}
vary: {op: [put, get], nodes: [1, 3], calls: [unary, batched], storage: [memory, wal]}`))
	references := map[string]bool{}
	for _, v := range m.Variants {
		if v.Role != results.RoleMeasured {
			continue
		}
		i := slices.IndexFunc(m.Variants, func(other Variant) bool { return other.ID == v.TCPID })
		require.GreaterOrEqual(t, i, 0, v.Name)
		assert.Equal(t, "target=tcp/op="+v.Params["op"]+"/nodes="+v.Params["nodes"], m.Variants[i].Name)
		references[v.TCPID] = true
	}
	assert.Len(t, references, 4)
}

func TestInfeasibleTCPTarget(t *testing.T) {
	assert.Contains(t, settingsWith(t, "target=tcp", "topology=kubernetes").infeasibleReason(), "requires topology=")
	assert.Contains(t, settingsWith(t, "target=tcp", "large-value-size=1MiB").infeasibleReason(), "of one size")
}
