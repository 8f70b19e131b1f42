// Package tables builds the tables of a report.
//
// The table of variants has a row for each variant, and a column for each metric that any of them has. The
// columns are chosen and formatted once, for both forms: [Brief] fits the terminal by dropping the least important
// ones, and [VariantsSection] lets each row expand into its details on the page. Other tables get their values from
// [MetricCell], so a figure reads the same wherever it appears.
//
// The remaining tables break a variant down: by operation type, by stage, by latency and by resource.
package tables
