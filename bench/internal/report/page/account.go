package page

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// maxBriefFacts is the number of lines that an account has in the brief report.
const maxBriefFacts = 12

// leadingAccount returns the index of the account with which a report begins: that of the baseline of --explain, or
// else the first that has a cause.
func leadingAccount(r *report.Report, accounts []report.Account) int {
	if r.Run.Experiment.Explanation != nil {
		return 0
	}
	return max(0, slices.IndexFunc(accounts, func(a report.Account) bool { return a.Rule != "" }))
}

// briefAccount begins the brief report of a run with events. It has room for the account of one variant.
func briefAccount(r *report.Report) doc.Section {
	accounts := r.Accounts()
	if len(accounts) == 0 {
		return doc.Section{}
	}
	a := accounts[leadingAccount(r, accounts)]
	var rest string
	a.Lines, rest = abridge(a.Lines, maxBriefFacts, "more line")
	t := accountTable(r, a)
	if len(accounts) > 1 {
		rest = phrase.Join(" ", rest, "The HTML report has the account of each variant.")
	}
	if rest != "" {
		t.Notes = append(t.Notes, rest)
	}
	return doc.Section{Detail: doc.Brief, Blocks: []doc.Block{t, accountConclusion(a)}}
}

// fullAccounts has the leading account, and a fold for each of the others.
func fullAccounts(r *report.Report) doc.Section {
	accounts := r.Accounts()
	lead := leadingAccount(r, accounts)
	var blocks []doc.Block
	for i, a := range accounts {
		t := accountTable(r, a)
		if i == lead {
			blocks = slices.Insert(blocks, 0, doc.Block(t), doc.Block(accountConclusion(a)))
			continue
		}
		fold := doc.Fold{Title: t.Title}
		t.Title = ""
		fold.Blocks = []doc.Block{t, doc.Paragraph{Text: a.Conclusion}}
		blocks = append(blocks, fold)
	}
	return doc.InFull(blocks...)
}

func accountTable(r *report.Report, a report.Account) doc.Table {
	t := doc.Table{Title: "What happened", Columns: slices.Concat(doc.NumberColumns("time"), doc.TextColumns("event", ""))}
	if len(r.Run.MeasuredVariants()) > 1 {
		t.Title += " with " + r.Run.Variant(a.Variant).Name
	}
	if a.Trials > 1 {
		t.Title += fmt.Sprintf(" in repetition %d", a.Repetition)
	}
	for _, line := range a.Lines {
		t.AddRow(fmt.Sprintf("%.2f s", line.OffsetS), line.Description, line.Figure)
	}
	t.DropEmptyColumns()
	t.Notes = recordedSource(r, a)
	return t
}

// recordedSource says what a trial that was recorded without an account knows about its snapshots.
func recordedSource(r *report.Report, a report.Account) []string {
	for _, t := range r.Run.TrialsOf(a.Variant, results.TrialMeasured) {
		if t.Repetition == a.Repetition && t.Account == nil && t.CatchUpSource == results.FromSnapshot {
			return []string{"The catch-up took a snapshot."}
		}
	}
	return nil
}

func accountConclusion(a report.Account) doc.Conclusions {
	if a.Conclusion == "" {
		return nil
	}
	c := doc.Conclusion{Text: a.Conclusion}
	if a.Agreeing < a.Trials {
		c.Remarks = []string{fmt.Sprintf("This happened in %d of %d trials.", a.Agreeing, a.Trials)}
	}
	return doc.Conclusions{c}
}
