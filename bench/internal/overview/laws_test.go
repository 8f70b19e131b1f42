package overview

import (
	"encoding/json"
	"html"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
)

// ownWords holds the advice that parts give in their own words, and what that claims about a variant.
var ownWords = map[string]func(*results.Variant, *analysis.Advice) bool{
	"Keep the default's large, pipelined appends": func(v *results.Variant, advice *analysis.Advice) bool {
		return !v.Baseline || advice.IsGood(v.ID)
	},
	"Send the chunks on a stream": func(v *results.Variant, advice *analysis.Advice) bool {
		isUnary := v.Config["peer-transport"] == "unary"
		return advice.Avoids(v.ID) == isUnary && (!v.Baseline || advice.IsGood(v.ID))
	},
	"use chunking=paced with": func(v *results.Variant, advice *analysis.Advice) bool {
		return advice.IsGood(v.ID) == (v.Config["chunking"] == "paced")
	},
}

// disturb returns a copy of a run in which one variant is faster by a factor, with noise of up to ±spread/2.
func disturb(run *results.Run, id string, factor, spread float64) *results.Run {
	random := rand.New(rand.NewPCG(1, 1))
	disturbed := *run
	disturbed.Trials = slices.Clone(run.Trials)
	return runtest.EditTrials(&disturbed, id, func(t *results.Trial) {
		speedup := factor * (1 + spread*(random.Float64()-0.5))
		t.OpsPerS *= speedup
		t.BytesPerS *= speedup
	})
}

// Whichever variant wins, loses or is noisy, the overview gives the advice of its JSON. Package compare
// has the same law for the report of a run.
func TestTextAndJSONAgree(t *testing.T) {
	for part, run := range map[string]*results.Run{
		BatchingID:     simulateBatching(t, nil),
		AppendSizeID:   simulateAppendSizes(t),
		MessageLimitID: simulateLimits(t, 0.02),
		ChunkSizeID:    simulateBuiltIn(t, "chunk-size-short", nil, func(map[string]string) float64 { return 50 }),
		MixedSizesID:   simulateMixedSizes(t),
	} {
		run.Trials = slices.DeleteFunc(run.Trials, func(t results.Trial) bool {
			return t.Repetition > 6 || run.Variant(t.Variant).Role == results.RoleAA
		})
		runtest.EditTrials(run, "", func(t *results.Trial) { t.Histograms = nil }) // they are slow to merge
		for i, v := range run.MeasuredVariants() {
			if testing.Short() && i > 0 && !v.Baseline {
				continue
			}
			checkAgreement(t, part, disturb(run, v.ID, 1.5, 0))
			checkAgreement(t, part, disturb(run, v.ID, 0.5, 0))
			checkAgreement(t, part, disturb(run, v.ID, 1, 0.8))
		}
	}
}

func checkAgreement(t *testing.T, part string, run *results.Run) {
	t.Helper()
	o := &Overview{Runs: map[string]*report.Report{part: all.NewReport(part, run)}}
	var encoded strings.Builder
	require.NoError(t, report.WriteJSON(&encoded, o.Reports()))
	var decoded struct {
		Results []struct {
			Advice     analysis.Advice
			Conclusion string
		}
	}
	require.NoError(t, json.Unmarshal([]byte(encoded.String()), &decoded))

	text := strings.Join(strings.Fields(o.Digest().Text()), " ")
	page := html.UnescapeString(renderPage(t, o))
	for _, result := range decoded.Results {
		want, _, _ := strings.Cut(result.Conclusion, ". ")
		for words, holdsFor := range ownWords {
			if !strings.Contains(text, words) {
				continue
			}
			want = words
			for _, v := range run.MeasuredVariants() {
				assert.True(t, holdsFor(v, &result.Advice), "%q is wrong about %s: %s", words, v.Name, result.Conclusion)
			}
		}
		assert.Contains(t, text, want)
		assert.Contains(t, page, want)
	}
}
