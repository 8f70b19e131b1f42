package all_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/study/plain"
	"raftlab/bench/internal/study/ratecurve"
	"raftlab/bench/internal/testsupport/labtest"
)

func TestOnlyComparisonsUpToTheP99CountFewerSamples(t *testing.T) {
	for _, tt := range []struct {
		study  study.Study
		metric string
		want   lab.SamplePolicy
	}{
		{study: compare.Study{}, metric: "auto", want: lab.SamplesForP99},
		{study: compare.Study{}, metric: "p99", want: lab.SamplesForP99},
		{study: compare.Study{}, metric: "p99.9", want: lab.SamplesForP999},
		{study: compare.Study{}, metric: "get-p99.9", want: lab.SamplesForP999},
		{study: compare.Study{}, metric: "max", want: lab.SamplesForP999},
		{study: explain.Study{}, metric: "auto", want: lab.SamplesForP99},
		{study: explain.Study{}, metric: "p99.9", want: lab.SamplesForP999},
		{study: plain.Study{}, metric: "auto", want: lab.SamplesForP999},
		{study: ratecurve.Study{}, metric: "auto", want: lab.SamplesForP999},
		{study: gate.Study{}, metric: "auto", want: lab.SamplesForP999},
	} {
		runner := labtest.NewRunner(t, tt.study, "metric: "+tt.metric+"\nfixed: {topology: simulated, op: mixed}")
		assert.Equal(t, tt.want, runner.Plan().Batches[0].Policy.Samples, "%T by %s", tt.study, tt.metric)
	}
}
