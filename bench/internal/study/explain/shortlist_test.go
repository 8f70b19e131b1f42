package explain_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// changesOf returns the names of the variants that a run compares with its baseline.
func changesOf(run *results.Run) []string {
	var names []string
	for _, v := range run.Variants {
		if v.Change != nil {
			names = append(names, v.Name)
		}
	}
	return names
}

func TestOnlyTheBestChangesAreConfirmed(t *testing.T) {
	type gains = map[string]float64
	for name, tt := range map[string]struct {
		system system
		want   []string
	}{
		"two settings of each kind": {
			system: system{settings: "link-delay: 2ms, link-bandwidth: 2MB/s, storage: wal", gains: gains{
				"calls=batched": 1.5, "codec=zero-copy": 1.2, "batching=adaptive": 1.3,
				"link-delay=1ms": 1.6, "link-bandwidth=4MB/s": 1.7, "disk-delay=500µs": 1.8,
			}},
			want: []string{"calls=batched", "batching=adaptive", "link-bandwidth=4MB/s", "disk-delay=500µs"},
		},
		"all values of a setting": {
			system: system{settings: "batching: none", gains: gains{
				"batching=greedy": 2, "batching=adaptive": 2.3, "calls=batched": 2.2, "codec=zero-copy": 2.1,
			}},
			want: []string{"batching=greedy", "batching=adaptive", "calls=batched"},
		},
		"a tie": {
			system: system{gains: gains{"calls=batched": 2.02, "batching=adaptive": 2.01, "codec=zero-copy": 2}},
			want:   []string{"calls=batched", "batching=adaptive", "codec=zero-copy"},
		},
		"a combination besides two settings": {
			system: system{flags: "batching=none codec=zero-copy", gains: gains{
				"batching=greedy": 1.2, "codec=proto": 1.5, "calls=batched": 1.3,
			}},
			want: []string{"codec=proto", "calls=batched", "codec=proto batching=greedy"},
		},
		"the best tail": {
			system: system{
				gains:     gains{"calls=batched": 1.5, "codec=zero-copy": 1.2},
				tailGains: gains{"calls=batched": 1.5, "batching=adaptive": 3, "peer-transport=unary": 2},
			},
			want: []string{"calls=batched", "codec=zero-copy", "batching=adaptive"},
		},
		"no tail that costs throughput": {
			system: system{
				gains:     gains{"calls=batched": 1.5, "batching=adaptive": 0.8},
				tailGains: gains{"batching=adaptive": 3},
			},
			want: []string{"calls=batched"},
		},
		"all that make the load work": {
			system: system{cures: "codec=zero-copy calls=batched batching=adaptive"},
			want:   []string{"codec=zero-copy", "calls=batched", "batching=adaptive"},
		},
		"none that only postpones a stall": {
			system: system{settings: "chunking: none", cures: "chunking=fragment append-size=2MiB batching=none"},
			want:   []string{"chunking=fragment", "append-size=2MiB"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := tt.system.explain(t)
			assert.ElementsMatch(t, tt.want, changesOf(r.Run))
		})
	}
}

func TestOnlyPromisingChangesAreMentioned(t *testing.T) {
	r, _ := system{gains: map[string]float64{
		"calls=batched": 1.5, "batching=adaptive": 1.3, "codec=zero-copy": 1.2,
	}}.explain(t)
	assert.Equal(t, []map[string]string{{"codec": "zero-copy"}}, r.Run.Experiment.Explanation.Unconfirmed)
	assert.Equal(t, []string{"One trial also suggested a gain from codec=zero-copy."}, r.Findings.Tables[0].Notes)
}

func TestDroppedChangeIsNamedByItsEffectiveValue(t *testing.T) {
	r, _ := system{flags: "chunk-size=4KiB", gains: map[string]float64{
		"calls=batched": 1.5, "batching=adaptive": 1.3, "chunk-size=1MiB": 1.2,
	}}.explain(t)
	assert.Equal(t, "One trial also suggested a gain from chunk-size=1MiB.", r.Findings.Tables[0].Notes[0])
}
