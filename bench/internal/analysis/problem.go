package analysis

import (
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
)

// maxExtraErrorRate is how far a recommended variant's error rate may exceed its baseline's.
const maxExtraErrorRate = 0.01

// FindProblem returns the reason why the variant is excluded from a comparison, or nil.
func (s *Samples) FindProblem(metric string, baseline *Samples) *answer.Problem {
	switch {
	case s.Limit != nil:
		return s.LimitProblem()
	case s.Failed:
		return s.ErrorProblem(answer.ProblemFailed)
	case s.NotDurable:
		return &answer.Problem{Kind: answer.ProblemNotDurable}
	case s.Trials == 0:
		return s.ErrorProblem(answer.ProblemUnmeasured)
	case s.LacksByOverload(metric):
		return &answer.Problem{Kind: answer.ProblemOverloaded, OutOfClients: s.OutOfClients}
	case s.PercentileFailed(metric):
		return &answer.Problem{Kind: answer.ProblemPercentileFailed}
	case metric == results.MetricDowntime: // operations are expected to fail during the downtime
		return nil
	}
	for _, op := range slices.Concat([]string{results.AllOperations}, s.Variant.OperationTypes()) {
		if s.errorRate(op) > baseline.errorRate(op)+maxExtraErrorRate {
			return s.ErrorRateProblem(op)
		}
	}
	return nil
}

// ErrorProblem returns a problem that carries the variant's error. An error has one line per node,
// and the first is enough.
func (s *Samples) ErrorProblem(kind answer.ProblemKind) *answer.Problem {
	firstLine, _, _ := strings.Cut(s.Error, "\n")
	return &answer.Problem{Kind: kind, Error: firstLine}
}

// LimitProblem returns a problem that carries the variant's Limit. For a lagging follower, it also
// carries the error, which names the node and quotes the servers.
func (s *Samples) LimitProblem() *answer.Problem {
	p := &answer.Problem{Kind: answer.ProblemLimit}
	if s.Limit.IsAboutFollower() {
		p = s.ErrorProblem(answer.ProblemLimit)
	}
	p.Limit = s.Limit
	return p
}

// ErrorRateProblem returns a problem that carries the error rate of an operation type.
func (s *Samples) ErrorRateProblem(op string) *answer.Problem {
	return &answer.Problem{Kind: answer.ProblemErrorRate, Operation: op, ErrorRate: s.errorRate(op)}
}
