// Package advice words one [answer.Result]. A conclusion is the choice and its figure, and names each setting once:
//
//	[Recommend]           Keep peer-transport=stream. It has 2.9x the throughput of unary.
//	[AdviseAgainst]       chunk-size=32KiB and 1MiB were fastest; avoid 64KiB (-31%).
//	[StateTradeOff]       Trade-off: throughput is 951 ops/s with nodes=3 and 475 ops/s with 5 (-50%).
//	[StateInconclusive]   Inconclusive: with conns=2, throughput may be up to 9% lower or 14% higher than with 1.
//
// Intervals, and the advice on the other variants, are left to the tables. What these cannot show becomes a remark
// below the conclusion, such as that of [ExplainUnexercised]. The functions for remarks return nothing if the result
// gives them nothing to say.
package advice
