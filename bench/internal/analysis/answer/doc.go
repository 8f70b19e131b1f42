// Package answer holds what a run has found out, as plain values. Packages analysis and judge produce them, and
// the packages of report word them. Those cannot import analysis or judge, so no table, chart or file can come to
// a verdict of its own.
//
// # The summary
//
// A [Summary] describes each variant by itself. A [VariantSummary] has an estimate of every metric, with its
// confidence interval. A [Curve] arranges such estimates along one setting, and [Profiles] divide the leader's CPU
// time. Package stage divides the latency.
//
// # The answer
//
// An [Answer] says how the variants compare, and what follows from that:
//
//	Answer
//	├── Result            one for each group of the design
//	│   ├── Kind          keep the baseline, use another variant, trade-off, inconclusive, ...
//	│   ├── Row           one for each variant
//	│   │   ├── Comparison   its ratio to the baseline, with an interval and a verdict
//	│   │   └── Judgment     use, avoid, undecided or failed, and why
//	│   └── Pair          the one comparison that the conclusion quotes and the diagram explains
//	├── Combined          all results as one, for a run with several loads
//	└── Gate              the outcome of --max-regression
//
// A [Comparison] without a ratio has a [Problem] or a warning that says why. The methods of these types estimate
// nothing. They select and order what is already there, and leave out changes within [stats.EquivalenceMargin].
//
// results.json is these values together with the report's wording of them, so renaming a JSON field changes its
// schema.
package answer
