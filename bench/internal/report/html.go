package report

import (
	"embed"
	"html/template"
	"net/url"
	"path/filepath"
	"time"

	"raftlab/bench/internal/doc"
)

//go:embed *.gohtml
var templateFiles embed.FS

// templates can call only exported methods, so they get the unexported ones as functions.
var templates = template.Must(template.New("").Funcs(template.FuncMap{
	"baseName":           filepath.Base,
	"changeSinceLastRun": (*Report).changeSinceLastRun,
	"chunkSections":      (*Report).chunkSections,
	"conclusions":        (*Report).Conclusions,
	"cpuNote":            (*Overview).cpuNote,
	"escapePath":         escapePath,
	"formatTime":         func(t time.Time) string { return t.UTC().Format(timeLayout) },
	"keyResults":         (*Overview).keyResults,
	"leadingCharts":      (*Report).leadingCharts,
	"legend":             legend,
	"machine":            func(r *Report) []doc.Property { return machine(r.Run.Environment) },
	"render":             doc.HTML,
	"glossary":           Glossary,
	"overviewHeader":     (*Overview).header,
	"overviewProblems":   (*Overview).problems,
	"overviewProfiles":   (*Overview).profileSections,
	"overviewReadBack":   (*Overview).readBackCheck,
	"overviewWarnings":   (*Overview).warnings,
	"settingsLegend":     (*Report).settingsLegend,
	"settingsTable":      (*Report).settingsTable,
	"shortCommit":        shortCommit,
	"stageChart":         (*Report).stageChart,
	"stylesheet":         func() template.CSS { return template.CSS(doc.Stylesheet) }, //nolint:gosec // embedded
	"throughputTable":    (*Report).throughputTable,
	"workload":           (*Report).workload,
}).ParseFS(templateFiles, "*.gohtml"))

// escapePath escapes a path for use in a link, where # or ? would end it.
func escapePath(path string) string { return (&url.URL{Path: path}).EscapedPath() }
