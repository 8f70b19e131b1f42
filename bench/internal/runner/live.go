package runner

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"golang.org/x/term"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
)

// ProgressPrinter shows the progress of a run about once a second: in one line if w is a terminal, and to those who
// watch the run folder. Any other w gets a line every ten seconds while keys are loaded or deleted. It is not safe for
// concurrent use.
type ProgressPrinter struct {
	w      io.Writer // the terminal, or io.Discard
	out    io.Writer
	logged time.Time // the last line about keys
	fd     int
	folder *results.RunDir
	last   time.Time // zero before the first
	first  int       // trial of the last
}

// NewProgressPrinter returns a Live that writes to w and the folder.
func NewProgressPrinter(w io.Writer, dir *results.RunDir) *ProgressPrinter {
	l := &ProgressPrinter{w: io.Discard, out: w, folder: dir}
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		l.w, l.fd = w, int(f.Fd())
	}
	return l
}

// Show shows the progress, unless it did so within the last second for the same trial.
func (l *ProgressPrinter) Show(p *Progress) {
	if k := p.Keys; k != nil && l.w == io.Discard && min(k.Elapsed, time.Since(l.logged)) >= logInterval {
		l.logged = time.Now()
		l.Notify(fmt.Sprintf("%s keys: %s", k.Action, k))
	}
	if time.Since(l.last) < time.Second && p.First == l.first && p.Keys == nil {
		return
	}
	l.last, l.first = time.Now(), p.First
	progress := p.fields()
	_ = l.folder.WriteProgress(progress) // the run goes on without
	width, _, err := term.GetSize(l.fd)
	if err != nil || width <= 0 {
		width = 80
	}
	var line []rune
	for _, f := range progress {
		line = append(line, []rune(f[0]+" "+f[1]+"  ")...)
	}
	// Return to the start of the line and erase it. A closed terminal must not end the run.
	_, _ = fmt.Fprintf(l.w, "\r\x1b[K%s", string(line[:min(len(line), width-1)]))
}

const logInterval = 10 * time.Second

// Notify prints a line that stays.
func (l *ProgressPrinter) Notify(line string) {
	l.Clear()
	_, _ = fmt.Fprintln(l.out, line)
}

// String returns the progress as "1.2M of 10M".
func (k *KeyProgress) String() string {
	return humanize.Count(float64(k.Done)) + " of " + humanize.Count(float64(k.Total))
}

// Clear erases the line.
func (l *ProgressPrinter) Clear() {
	_, _ = fmt.Fprint(l.w, "\r\x1b[K")
}

// fields returns names and values, the most important first: narrow terminals cut off the end.
func (p *Progress) fields() [][2]string {
	what, number, of, variant := "measurement", strconv.Itoa(p.First), "variant", p.Variant.Name
	if p.Last > p.First {
		what, number = "measurements", fmt.Sprintf("%d to %d", p.First, p.Last)
	}
	if p.Kind == results.TrialProfile {
		of = "profiles of"
	}
	if p.Rate > 0 {
		variant += " at " + humanize.Count(p.Rate) + " ops/s"
	}
	rate, p50, p99 := "–", "–", "–" // a trial that starts has none
	if iv := &p.Interval; iv.Length > 0 {
		rate = humanize.Count(float64(iv.Operations) / iv.Length.Seconds())
		if iv.P50 > 0 {
			p50, p99 = humanize.Latency(iv.P50), humanize.Latency(iv.P99)
		}
	}
	if k := p.Keys; k != nil {
		return [][2]string{
			{what, fmt.Sprintf("%s of %d", number, p.Trials)},
			{k.Action + " keys", k.String()},
			{"keys/s", rate},
			{of, variant},
		}
	}
	return [][2]string{
		{what, fmt.Sprintf("%s of %d", number, p.Trials)},
		{"left", p.Remaining.Round(time.Second).String()},
		{"ops/s", rate},
		{"p50", p50},
		{"p99", p99},
		{"errors", strconv.FormatUint(p.Errors, 10)},
		{of, variant},
	}
}
