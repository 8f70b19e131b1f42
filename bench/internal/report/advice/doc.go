// Package advice words one [answer.Result]. A conclusion consists of some of these sentences:
//
//	[Recommend]            Use inflight-messages=8 or 12; avoid 1
//	[StateEvidence]        Compared with 8, inflight-messages=1 lowers throughput (-66%, 95% CI [-68%, -64%]).
//	[DescribeUndecided]    Undecided between batching=greedy and batching=linger.
//	[ExplainUnexercised]   No advice on chunk-size=4MiB: no append was split.
//
// Each function returns "" if the result gives it nothing to say, so callers can join their results without testing
// the result themselves.
package advice
