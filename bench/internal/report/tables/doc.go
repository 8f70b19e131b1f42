// Package tables builds the tables of a report.
//
// One function formats the table of variants, for every kind of run and every format: the name of each variant, its
// primary metric, its change against the baseline, some further metrics, and its verdict. [Brief] omits rows that the
// terminal has no room for, and [Expandable] adds the details that a page shows on demand. Other tables get their
// values from [MetricCell], so a figure reads the same wherever it appears.
//
// The remaining tables break a variant down: by operation type, by stage, by latency and by resource.
package tables
