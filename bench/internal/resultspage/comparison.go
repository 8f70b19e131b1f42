package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// comparedStores are the targets of the store comparison, in the order of its rows.
var comparedStores = []string{"raftkv", "etcd", "consul", "valkey", "nats"}

// relayedRaftkv is the target of docs/targets/raftkv-file.yaml, whose nodes are linked by the relay.
const relayedRaftkv = "raftkv-file"

// comparison holds the runs that ask several stores the same question. No store may be in more than
// one of them. Unless noted otherwise, methods return Markdown.
type comparison struct {
	Runs []excerpt
	// stores are the rows of its tables: those that were installed, even if these runs lack them.
	stores []string
}

// quantity is what the cells of a storeTable show.
type quantity struct {
	higherIsBetter bool
	// of returns the value for a variant, or false if it has none.
	of     func(*variantRow) (stats.Estimate, bool)
	format func(float64) string
}

// roundTrips is the median latency as a multiple of the round-trip time of the link.
var roundTrips = quantity{
	of: func(row *variantRow) (stats.Estimate, bool) {
		delay, _ := time.ParseDuration(row.Variant.Config["link-delay"])
		e := row.Metrics[results.MetricP50]
		if delay == 0 || e.N == 0 {
			return e, false
		}
		roundTrip := float64(2 * delay)
		e.Center, e.Lo, e.Hi = e.Center/roundTrip, e.Lo/roundTrip, e.Hi/roundTrip
		return e, true
	},
	format: func(x float64) string { return fmt.Sprintf("%.1f", x) },
}

// quantityNamed returns roundTrips for "round trips", and otherwise the metric with that heading.
func quantityNamed(name string) (quantity, error) {
	if name == "round trips" {
		return roundTrips, nil
	}
	metric, err := metricNamed(name)
	if err != nil {
		return quantity{}, err
	}
	return quantity{
		higherIsBetter: metric.HigherIsBetter,
		of: func(row *variantRow) (stats.Estimate, bool) {
			e := row.Metrics[metric.Key]
			return e, e.N > 0
		},
		format: func(x float64) string { return phrase.WithUnit(metric, stats.Estimate{Center: x}) },
	}, nil
}

// storeTable has a row for each store and a column for each load or fault.
type storeTable struct {
	quantity
	stores  []string
	columns []storeColumn
	// reference is the target of raftkv that the other stores have to beat.
	reference string
	// minFactor is the ratio of the medians that it takes to beat raftkv, or 0.
	minFactor float64
}

// storeColumn holds the variants that match a selector, by their targets.
type storeColumn struct {
	heading  string
	variants map[string]storeVariant
}

type storeVariant struct {
	r   *report.Report
	row variantRow
}

// lostWrites counts the keys that lacked their last acknowledged write, and those that were read
// back, in all repetitions together.
func (v storeVariant) lostWrites() (lost, verified uint64) {
	for _, trial := range v.r.Run.TrialsOf(v.row.Variant.ID, results.TrialMeasured) {
		lost += uint64(trial.LostKeys)
		verified += uint64(trial.VerifiedKeys)
	}
	return lost, verified
}

// By returns a table of a metric, or of "round trips". Each column has the form "HEADING: SELECTOR",
// whose selector must match at least one variant, and at most one of each store.
func (c comparison) By(name string, columns ...string) (*storeTable, error) {
	q, err := quantityNamed(name)
	if err != nil {
		return nil, err
	}
	t := &storeTable{quantity: q, stores: c.stores, reference: "raftkv"}
	for _, column := range columns {
		heading, selector, _ := strings.Cut(column, ": ")
		variants := map[string]storeVariant{}
		for _, e := range c.Runs {
			for _, row := range e.rowsMatching(selector) {
				store := row.Variant.Config["target"]
				if _, exists := variants[store]; exists {
					return nil, fmt.Errorf("%q matches several variants of %s", selector, store)
				}
				variants[store] = storeVariant{e.r, row}
			}
		}
		if len(variants) == 0 {
			return nil, fmt.Errorf("%q matches no variant", selector)
		}
		t.columns = append(t.columns, storeColumn{heading, variants})
	}
	return t, nil
}

// estimate returns the value of a store in a column, or false if it has none.
func (t *storeTable) estimate(c storeColumn, store string) (stats.Estimate, bool) {
	v, ok := c.variants[store]
	if !ok || !v.row.Worked() {
		return stats.Estimate{}, false
	}
	return t.of(&v.row)
}

// text formats the value of a store in a column. It returns "" if the store was not measured.
func (t *storeTable) text(c storeColumn, store string) string {
	e, ok := t.estimate(c, store)
	switch v, wasMeasured := c.variants[store]; {
	case wasMeasured && !v.row.Worked():
		return "failed"
	case !ok:
		return ""
	case !e.Censored:
		return t.format(e.Center)
	case t.higherIsBetter:
		return "at most " + t.format(e.Center)
	}
	return "at least " + t.format(e.Center)
}

// caveat returns what must follow the value of a store wherever it stands without the table of lost
// writes, or "".
func (c storeColumn) caveat(store string) string {
	if v, ok := c.variants[store]; ok {
		if lost, verified := v.lostWrites(); lost > 0 {
			return fmt.Sprintf(", but lost %s of the writes", humanize.Percent(float64(lost)/float64(verified)))
		}
	}
	return ""
}

// Table gives each median, followed by the range of the repetitions unless rounding hides it.
func (t *storeTable) Table() string {
	return t.markdown(func(c storeColumn, store string) string {
		text := t.text(c, store)
		if e, ok := t.estimate(c, store); ok && t.format(e.Lo) != t.format(e.Hi) {
			text += " (" + phrase.Range(e, t.format) + ")"
		}
		return text
	})
}

// LostWrites returns a table with the same rows and columns, which counts the lost writes.
func (t *storeTable) LostWrites() string {
	return t.markdown(func(c storeColumn, store string) string {
		v, ok := c.variants[store]
		if !ok {
			return ""
		}
		lost, verified := v.lostWrites()
		return humanize.Integer(lost) + " of " + humanize.Integer(verified)
	})
}

func (t *storeTable) markdown(cell func(c storeColumn, store string) string) string {
	table := doc.Table{Columns: doc.TextColumns("store")}
	for _, c := range t.columns {
		table.Columns = append(table.Columns, doc.Column{Heading: c.heading, Numeric: true})
	}
	for _, store := range t.stores {
		row := []string{storeName(store)}
		for _, c := range t.columns {
			row = append(row, cmp.Or(cell(c, store), doc.Missing))
		}
		table.AddRow(row...)
	}
	return doc.Markdown(table)
}

// beatsRaftkv reports whether every repetition of a store was better than every one of raftkv, by
// an amount that the table shows. Unlike a paired comparison, that also holds across runs.
func (t *storeTable) beatsRaftkv(c storeColumn, store string) bool {
	other, hasOther := t.estimate(c, store)
	own, hasOwn := t.estimate(c, t.reference)
	if !hasOther || !hasOwn || !other.HasInterval() || !own.HasInterval() {
		return false
	}
	if t.format(other.Center) == t.format(own.Center) {
		return false
	}
	if t.higherIsBetter {
		return other.Lo > own.Hi && other.Center >= t.minFactor*own.Center
	}
	return other.Hi < own.Lo && own.Center >= t.minFactor*other.Center
}

// WithMinFactor returns a copy of the table in which a store beats raftkv only if its median is also
// better by the given factor. That allows for a bias that all repetitions share.
func (t *storeTable) WithMinFactor(factor float64) *storeTable {
	strict := *t
	strict.minFactor = factor
	return &strict
}

// WithRelayedRaftkv returns a copy of the table that also has a row for raftkv behind the relay, and
// compares the other stores with that row.
func (t *storeTable) WithRelayedRaftkv() *storeTable {
	relayed := *t
	relayed.stores = slices.Insert(slices.Clone(t.stores), 1, relayedRaftkv)
	relayed.reference = relayedRaftkv
	return &relayed
}

// OnlyMeasured returns a copy of the table without the stores that its first column lacks.
func (t *storeTable) OnlyMeasured() *storeTable {
	short := *t
	short.stores = slices.DeleteFunc(slices.Clone(t.stores), func(store string) bool {
		_, wasMeasured := t.columns[0].variants[store]
		return !wasMeasured
	})
	return &short
}

// Winners has a sentence for each store that beats raftkv. If the table has several columns, it
// names each by the given preposition and its heading.
func (t *storeTable) Winners(preposition string) string {
	var sentences []string
	for _, store := range t.stores {
		var wins []string
		for _, c := range t.columns {
			if !t.beatsRaftkv(c, store) {
				continue
			}
			win := fmt.Sprintf("(%s against %s%s)", t.text(c, store), t.text(c, t.reference), c.caveat(store))
			if len(t.columns) > 1 {
				win = preposition + " " + c.heading + " " + win
			}
			wins = append(wins, win)
		}
		if len(wins) > 0 {
			sentences = append(sentences,
				fmt.Sprintf("**%s beats %s** %s.", storeName(store), storeName(t.reference), humanize.List(wins)))
		}
	}
	return cmp.Or(strings.Join(sentences, "\n"), "No other store beats "+storeName(t.reference)+".")
}

// image has a panel for each column, with a bar for each store.
func (t *storeTable) image() *chart.Image {
	img := &chart.Image{Footer: "Medians, with the range of the repetitions as error bars. raftkv is gray."}
	for _, c := range t.columns {
		panel := &chart.Chart{}
		if len(t.columns) > 1 {
			panel.Title = phrase.Capitalize(c.heading)
		}
		for _, store := range t.stores {
			bar := chart.Bar{
				Labels:   []string{storeName(store)},
				Text:     cmp.Or(t.text(c, store), "not measured") + c.caveat(store),
				Baseline: store == "raftkv" || store == relayedRaftkv,
			}
			if e, ok := t.estimate(c, store); ok {
				bar.Value = &e
			}
			panel.Bars = append(panel.Bars, bar)
		}
		img.Panels = append(img.Panels, panel)
	}
	if len(img.Panels) > 1 {
		img.Footer += " Scales differ."
	}
	return img
}

// installed holds the version of each store that a run has measured, by its target.
type installed map[string]string

func installedIn(run *results.Run) installed {
	versions := installed{"raftkv": run.Environment.ServerVersion}
	for server := range strings.SplitSeq(run.Environment.ServerInfo, ", ") {
		if store, version, _ := strings.Cut(server, " "); slices.Contains(comparedStores, store) {
			versions[store] = strings.TrimPrefix(version, "v")
		}
	}
	return versions
}

// stores returns the targets in the order of comparedStores.
func (in installed) stores() []string {
	return slices.DeleteFunc(slices.Clone(comparedStores), func(store string) bool { return in[store] == "" })
}

// Missing lists the names of the stores that were not installed. It returns "" if there are none.
func (in installed) Missing() string {
	var names []string
	for _, store := range comparedStores {
		if in[store] == "" {
			names = append(names, storeName(store))
		}
	}
	return humanize.List(names)
}

// IsOldConsul reports whether Consul has version 1.7, which is the one on conda-forge.
func (in installed) IsOldConsul() bool { return strings.HasPrefix(in["consul"], "1.7.") }
