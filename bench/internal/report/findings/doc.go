// Package findings words the answer of a run. Each kind of run has one function, which its study calls:
//
//	[OfComparison]    which variant to use under each set of conditions
//	[OfLoad]          the figures of a single load
//	[OfRateCurve]     latency against the achieved rate
//	[OfExplanation]   what would help a load
//	[OfGate]          whether a change is a regression
//
// Each returns [report.Findings]: the conclusions, the rows of the table of variants, the large numbers of the page,
// and any chart of its own. All begin with the same rows, and with conclusions that say first what to do, and
// then give the evidence.
package findings
