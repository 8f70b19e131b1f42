// Package export writes reports for other programs.
//
// [WriteJSON] writes the summary and the answer of a run as they are, together with the report's conclusions.
// [WriteCSV] writes one row for each variant, for a spreadsheet. docs/benchmarks.md says how to get both.
package export
