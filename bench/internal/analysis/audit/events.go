package audit

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

func checkFailedTransfers(run *results.Run, v *results.Variant) (warning.Warning, bool) {
	return checkFailedEvents(run, v, eventscript.ActionTransferLeadership, "leadership transfer")
}

func checkFailedJoins(run *results.Run, v *results.Variant) (warning.Warning, bool) {
	return checkFailedEvents(run, v, eventscript.ActionJoin, "join")
}

// checkFailedEvents says how often the cluster did not carry out an action in a variant's valid trials.
func checkFailedEvents(
	run *results.Run, v *results.Variant, action eventscript.Action, noun string,
) (warning.Warning, bool) {
	var total, failed int
	for _, t := range run.TrialsOf(v.ID, results.TrialMeasured) {
		if t.Outcome != results.OutcomeOK {
			continue
		}
		for _, e := range t.Events {
			if e.Action == action {
				total++
			}
			if e.FailedAction == action {
				failed++
			}
		}
	}
	w := warning.EventsFailed.New("failed", failed, "total", humanize.Plural(total, noun))
	if len(run.MeasuredVariants()) > 1 {
		w.Subject = v.Name
	}
	return w, failed > 0
}
