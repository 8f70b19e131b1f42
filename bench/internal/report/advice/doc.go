// Package advice words one [answer.Result]. A conclusion is the choice and its figure, and names each setting once:
//
//	[Recommend]           Keep peer-transport=stream. With unary, throughput is 66% lower.
//	[AdviseAgainst]       Avoid chunk-size=64KiB. Its throughput is 31% lower than with 32KiB.
//	[StateTradeOff]       Trade-off: throughput is 951 ops/s with nodes=3 and 475 ops/s with 5 (-50%).
//	[StateInconclusive]   Inconclusive: with conns=2, throughput may be up to 9% lower or 14% higher than with 1.
//
// A figure is always the one in the table, against the same baseline.
// Intervals, and the advice on the other variants, are left to the tables. What these cannot show becomes a remark
// below the conclusion, such as that of [ExplainUnexercised]. The functions for remarks return nothing if the result
// gives them nothing to say.
package advice
