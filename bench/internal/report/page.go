package report

import (
	"embed"
	"fmt"
	"html/template"
	"io"
	"net/url"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

//go:embed *.gohtml style.css
var assets embed.FS

var pages = template.Must(template.New("").Funcs(template.FuncMap{
	"style": func() (template.CSS, error) {
		b, err := assets.ReadFile("style.css")
		return template.CSS(b), err //nolint:gosec // a constant of this package
	},
	"path": escapePath, "commit": shortCommit, "headline": headline, "caveats": caveats, "next": nextSteps, "goCode": goCode,
	"answers": (*Report).answers, "incomplete": (*Report).incomplete, "sinceLast": (*Report).sinceLast, "tables": (*Report).tables,
	"load": (*Report).load, "facts": (*Report).facts, "legend": (*Report).legend, "doubts": (*Report).doubts, "environment": (*Report).environment,
	"chart": (*Report).chart, "variants": (*Report).variants, "references": (*Report).references,
	"operations": (*Report).operationsTable,
	"loads":      (*Report).loadsTable, "advice": (*Report).advice, "name": (*Report).name, "cell": (*Report).cell, "details": variantTable.details,
}).ParseFS(assets, "*.gohtml"))

// escapePath makes a link of a path: # and ? in names would end it.
func escapePath(p string) string { return (&url.URL{Path: p}).EscapedPath() }

// WriteHTML writes the report as one self-contained file without scripts.
func (d *Report) WriteHTML(w io.Writer) error { return pages.ExecuteTemplate(w, "page.gohtml", d) }

// facts returns the load, the cluster and the extent of a run.
func (d *Report) facts() []fact {
	info, variants, way := d.Run.Experiment, len(d.Run.MeasuredVariants()), " one after the other"
	switch {
	case variants == 1:
		way = ""
	case info.Interleaved:
		way = " side by side"
	}
	measured := fmt.Sprintf("%s%s, %s, %s each time",
		results.Plural(variants, "variant"), way, results.Plural(info.Repetitions, "repetition"), seconds(info.DurationS))
	return append(d.fixed(), fact{"measured", measured}, fact{"started", d.Run.Started.UTC().Format("2006-01-02 15:04 UTC")})
}

// load names the systems of a run, and their common settings.
func (d *Report) load() string {
	systems := valuesOf(d.Run.MeasuredVariants(), "target")
	if i := slices.Index(systems, ""); i >= 0 {
		systems[i] = results.TargetRaftkv
	}
	settings := slices.DeleteFunc(d.fixed(), func(f fact) bool { return f.Name == "target" })
	return strings.TrimSuffix(analysis.JoinWords(systems)+", "+joinFacts(settings), ", ")
}

func joinFacts(facts []fact) string {
	var parts []string
	for _, f := range facts {
		parts = append(parts, f.Name+" "+f.Value)
	}
	return strings.Join(parts, ", ")
}

// fixed returns the common settings of all variants for load and cluster.
func (d *Report) fixed() []fact {
	var out []fact
	for _, key := range []string{
		"target", "topology", "nodes", "op", "value-size", "clients", "rate", "storage", "link-delay", "link-bandwidth",
		"value-compressibility",
	} {
		values := valuesOf(d.Run.MeasuredVariants(), key)
		if len(values) == 1 && !slices.Contains([]string{"", "0", "0s", results.TargetRaftkv}, values[0]) {
			out = append(out, fact{key, analysis.SettingValue(key, values[0])})
		}
	}
	return out
}
