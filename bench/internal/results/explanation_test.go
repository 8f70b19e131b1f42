package results

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
)

func TestChangeOfAnotherStoreIsNamedAsItsUserWouldSetIt(t *testing.T) {
	run := &Run{Variants: []Variant{{Config: map[string]string{"target": "library"}}}}
	run.Experiment.OwnSources = map[string]string{"pre-vote": "PreVote"}
	change := param.Key{param.NewField("pre-vote", "true"), param.NewField("inflight-messages", "8")}

	const want = "pre-vote=true (PreVote) inflight-messages=8" // its own, and not raftkv's MaxInflightMsgs
	assert.Equal(t, want, run.LabelOfChange(change))
	assert.Equal(t, "use "+want, run.InstructionFor(change))

	next := request.Request{Program: "lab"}.WithSetting("pre-vote", "true").WithSetting("link-delay@3", "1ms")
	assert.Equal(t, "lab run --set pre-vote=true --link-delay@3 1ms", next.String())
}
