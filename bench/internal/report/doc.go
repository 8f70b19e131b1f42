// Package report holds everything that can be said about one recorded run. The packages below it present that: in
// the terminal, as Markdown or HTML, or as JSON or CSV.
//
//	r, err := all.Load("profiles/2026-01-31-quick-1f0c")
//	...
//	err = page.Digest(r).WriteText(os.Stdout)
//	...
//	err = page.Save(r) // writes report.html, report.md and results.json to the run directory
//
// A [Report] is plain data: the run, its summary, the judge's answer, and the [Findings] of its study. Its methods
// say what every format needs: the [Report.Conclusions], the [Report.Conditions], and what to call a variant.
//
// Neither this package nor those below it can import what estimates, judges or measures. They also never ask which
// study has run, because whatever depends on that is in the findings.
//
// # The packages
//
//	findings   words the answer, with one function for each kind of run
//	advice     words the rows and the deciding pair of one result
//	page       arranges the sections of a report, and has the checks and the next steps
//	tables     the tables of variants, operations, stages and resources
//	plot       the charts and the sequence diagrams
//	profiles   where the CPU time goes, the flame graphs, and the commands that open profiles
//	export     JSON and CSV
//	diff       the comparison of two runs
//
// These have no run to look at:
//
//	phrase     words single values, ratios and comparisons
//	sequence   chooses the requests that a sequence diagram shows
//	doc        a document of sections and blocks, with a renderer for each format
//
// A run may come from an untrusted source, but sections need not escape anything, because the renderers do.
//
// # Naming a variant
//
// A name has only the settings that its place needs. Package param prints them.
//
//	answer.VariantSummary.Name   beside its baseline, in a table or a sentence
//	[Report.FullName]            within the whole run, in a tooltip
//	[Report.Labels]              among the variants of one chart
//	[Report.SharedLabel]         what those variants have in common, in the chart's title
//	[Report.Heading]             the conditions of a result, before its conclusion
package report
