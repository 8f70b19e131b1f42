package report

import (
	"embed"
	"fmt"
	"html/template"
	"io"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// timeLayout is the format of all timestamps.
const timeLayout = "2006-01-02 15:04 UTC"

//go:embed *.gohtml
var templateFiles embed.FS

// templates can call only exported methods, so they get the unexported ones as functions.
var templates = template.Must(template.New("").Funcs(template.FuncMap{
	"annotation":         (*Report).annotation,
	"baseName":           filepath.Base,
	"cell":               (*column).cell,
	"changeSinceLastRun": (*Report).changeSinceLastRun,
	"checkLists":         (*Report).checkLists,
	"chunkSections":      (*Report).chunkSections,
	"conclusions":        (*Report).conclusions,
	"cpuNote":            (*Overview).cpuNote,
	"curveSections":      (*Report).curveSections,
	"details":            variantList.details,
	"environment":        (*Report).environment,
	"environmentNotes":   environmentNotes,
	"escapePath":         escapePath,
	"failures":           (*Report).failures,
	"formatHeader":       formatHeader,
	"formatTime":         func(t time.Time) string { return t.UTC().Format(timeLayout) },
	"fullName":           (*Report).FullName,
	"goCode":             goCode,
	"histogramChart":     (*Report).histogramChart,
	"incompleteNote":     (*Report).incompleteNote,
	"keyResults":         (*Overview).keyResults,
	"leadingCharts":      (*Report).leadingCharts,
	"legend":             (*Report).legend,
	"loadsTable":         (*Report).loadsTable,
	"machine":            (*Report).machine,
	"mainChart":          (*Report).mainChart,
	"measuredVariants":   (*Report).measuredVariants,
	"nextSteps":          nextSteps,
	"operationsTable":    (*Report).operationsTable,
	"overviewHeader":     (*Overview).header,
	"overviewProblems":   (*Overview).problems,
	"overviewProfiles":   (*Overview).profileSections,
	"overviewReadBack":   (*Overview).readBackCheck,
	"overviewWarnings":   (*Overview).warnings,
	"percentileChart":    (*Report).percentileChart,
	"profileSection":     (*Report).profileSection,
	"rankingNote":        (*Report).rankingNote,
	"referenceVariants":  (*Report).referenceVariants,
	"resultTables":       (*Report).resultTables,
	"saturationChart":    (*Report).saturationChart,
	"settingsLegend":     (*Report).settingsLegend,
	"settingsTable":      (*Report).settingsTable,
	"setup":              (*Report).setup,
	"shortCommit":        shortCommit,
	"stageChart":         (*Report).stageChart,
	"stylesheet":         func() template.CSS { return template.CSS(doc.Stylesheet) }, //nolint:gosec // embedded
	"throughputTable":    (*Report).throughputTable,
	"timelineCharts":     (*Report).timelineCharts,
	"tuningOptions":      (*Report).tuningOptions,
	"tuningTable":        (*Report).tuningTable,
	"workload":           (*Report).workload,
}).ParseFS(templateFiles, "*.gohtml"))

// WriteHTML writes the report as one self-contained page without scripts. If it fails, part of the
// page may have been written.
func (r *Report) WriteHTML(w io.Writer) error { return templates.ExecuteTemplate(w, "page.gohtml", r) }

// escapePath escapes a path for use in a link, where # or ? would end it.
func escapePath(path string) string { return (&url.URL{Path: path}).EscapedPath() }

// elementID returns an ID for an element that is unique even if several runs share a page.
func (r *Report) elementID(name string) string { return url.PathEscape(r.Run.ID) + "-" + name }

// setup describes the load, the cluster and the schedule of the run.
func (r *Report) setup() []doc.Property {
	properties := r.fixedSettings()
	for i, p := range properties {
		properties[i].Value = phrase.SettingValue(p.Name, p.Value)
	}

	info := &r.Run.Experiment
	numVariants := len(r.Run.MeasuredVariants())
	variants := humanize.Plural(numVariants, "variant")
	switch {
	case numVariants == 1:
	case info.Interleaved:
		variants += " (interleaved)"
	default:
		variants += " (sequential)"
	}
	trials := fmt.Sprintf("%s × %s × %s",
		variants, humanize.Plural(info.Repetitions, "repetition"), humanize.Seconds(info.DurationS))
	return append(properties,
		doc.Property{Name: "trials", Value: trials},
		doc.Property{Name: "started", Value: r.Run.Started.UTC().Format(timeLayout)},
	)
}

// callDescriptions and storageDescriptions explain values whose names are not self-explanatory.
var (
	callDescriptions = map[string]string{
		results.CallsUnary:    "unary RPCs from a stock grpc-go client, which uses more CPU than the raw one",
		results.CallsUnaryRaw: "unary RPCs from the load generator's own HTTP/2 client",
		results.CallsBatched: "client-side batching, as in raftlab's Go client; " +
			"your own service needs a streaming or batch RPC for it",
	}
	storageDescriptions = map[string]string{
		"wal":    "the Raft log is in a write-ahead log on disk",
		"memory": "the Raft log is in memory",
	}
)

// legend explains the values of target, calls and storage, for those that the run varies.
func (r *Report) legend() []doc.Property {
	var legend []doc.Property
	add := func(axis string, describe func(value string) string) {
		values := r.ValuesOf(axis)
		for _, value := range values {
			if description := describe(value); description != "" && len(values) > 1 {
				legend = append(legend, doc.Property{Name: phrase.Setting(axis, value), Value: description})
			}
		}
	}
	add("target", func(value string) string {
		if system := driver.LookupSystem(value); system != nil {
			return system.Usage
		}
		return ""
	})
	add("calls", func(value string) string { return callDescriptions[value] })
	add("storage", func(value string) string { return storageDescriptions[value] })
	return legend
}

// checkList is a collapsible list in the page's section on checks.
type checkList struct {
	Title     string
	Items     []string
	IsWarning bool // highlighted and expanded
}

// checkLists returns the run's warnings, invalid trials, skipped variants and passed checks.
func (r *Report) checkLists() []checkList {
	var invalid, skipped []string
	for _, t := range r.Run.InvalidTrials() {
		invalid = append(invalid, r.Run.TrialName(t)+": "+t.Problem)
	}
	for _, s := range r.Run.Skipped {
		skipped = append(skipped, s.String())
	}
	lists := []checkList{
		{Title: "Warnings", Items: r.warnings(), IsWarning: true},
		{Title: "Invalid trials, excluded from the results", Items: invalid},
		{Title: "Skipped variants", Items: skipped},
		{Title: "Passed checks", Items: r.passedChecks()},
	}
	return slices.DeleteFunc(lists, func(l checkList) bool { return len(l.Items) == 0 })
}
