package results

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// simulatedWith returns a variant of three simulated nodes, changed by settings of the form name=value.
func simulatedWith(settings string) *Variant {
	v := &Variant{Config: map[string]string{"topology": "simulated", "nodes": "3"}}
	for field := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(field, "=")
		v.Config[name] = value
	}
	return v
}

func TestSimulationNote(t *testing.T) {
	const free = "simulated: computing takes no time"
	for variants, want := range map[string]string{
		"topology=multi-process":          "",
		"":                                free, // a run from before the setting existed
		"cores=0":                         free,
		"cores=2":                         "simulated",
		"cores=0 cores@1+2+3=1":           "simulated",
		"cores=0, cores=2":                free + " with cores=0",
		"cores=2 cores@3=0":               free + " with cores=0",
		"topology=multi-process, cores=2": "partly simulated",
		"topology=multi-process, cores=0": "partly " + free + " with cores=0",
	} {
		var s Simulation
		for settings := range strings.SplitSeq(variants, ",") {
			s.Add(simulatedWith(settings))
		}
		assert.Equal(t, want, s.Note(), variants)
	}
}

func TestDependsOnMachine(t *testing.T) {
	for name, tt := range map[string]struct {
		settings, metric string
		busy, inFlight   float64
		want             bool
	}{
		"real time":      {settings: "topology=multi-process", want: true},
		"free CPU":       {settings: "cores=0", metric: MetricCatchUp},
		"unknown":        {settings: "cores=0 cores@3=1", want: true},
		"idle":           {settings: "cores=2", busy: 0.24, inFlight: 64},
		"busy":           {settings: "cores=2", busy: 0.25, inFlight: 64, want: true},
		"rare waiting":   {settings: "cores=2", busy: 0.01, inFlight: 0.5},
		"rare computing": {settings: "cores=2", busy: 0.01, inFlight: 0.02, want: true},
		"leader CPU":     {settings: "cores=2", metric: MetricLeaderCPU, busy: 0.01, inFlight: 64, want: true},
		"catch-up":       {settings: "cores=2", metric: MetricCatchUp, busy: 0.01, inFlight: 64, want: true},
	} {
		trial := &Trial{
			LoadResult: LoadResult{
				OpsPerS:  1000 * tt.inFlight,
				Response: map[string]Latency{AllOperations: {P50Ns: 1e6}},
			},
		}
		if tt.busy > 0 {
			trial.Utilization = Utilizations{{Resource: Resource{Kind: ResourceNodeCPU, Node: 1}, Busy: tt.busy}}
		}
		assert.Equal(t, tt.want, simulatedWith(tt.settings).DependsOnMachine(trial, tt.metric), name)
	}
}

func TestOnlyRatesThatTheCPULimitsAreOptimistic(t *testing.T) {
	saturated := Utilizations{{Resource: Resource{Kind: ResourceNodeCPU}, Busy: 0.9}}
	closed := &Variant{}
	open := &Variant{Config: map[string]string{"rate": "100"}}
	trial := &Trial{NodeResult: NodeResult{Utilization: saturated}}
	assert.True(t, closed.IsOptimistic(trial, MetricByKey("get-ops/s")))
	assert.False(t, closed.IsOptimistic(trial, MetricByKey(MetricP99)))
	assert.False(t, closed.IsOptimistic(trial, MetricByKey(MetricJoinBytes)))
	assert.False(t, open.IsOptimistic(trial, MetricByKey(MetricThroughput)))

	trial.Overloaded = true
	trial.CatchUpUsage = &CatchUpUsage{Utilization: saturated}
	assert.True(t, open.IsOptimistic(trial, MetricByKey(MetricThroughput)))
	assert.True(t, open.IsOptimistic(trial, MetricByKey(MetricJoinBytes)))
}

func TestARateThatTakesManyCoresIsOptimistic(t *testing.T) {
	isOptimistic := func(settings string, busy float64) bool {
		trial := &Trial{
			NodeResult: NodeResult{
				Utilization: Utilizations{{Resource: Resource{Kind: ResourceNodeCPU, Node: 1}, Busy: busy}},
			},
		}
		return simulatedWith(settings).IsOptimistic(trial, MetricByKey(MetricThroughput))
	}
	assert.True(t, isOptimistic("cores=64", 0.67))
	assert.True(t, isOptimistic("cores=2 cores@1=64", 0.67))
	assert.False(t, isOptimistic("cores=64", 0.05))
	assert.False(t, isOptimistic("cores=2 cores@2=64", 0.67))
}
