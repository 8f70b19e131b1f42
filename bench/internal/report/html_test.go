package report

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// parse reads a page and calls visit for each element.
func parse(t *testing.T, page string, visit func(*html.Node)) {
	t.Helper()
	root, err := html.Parse(strings.NewReader(page))
	require.NoError(t, err)
	for n := range root.Descendants() {
		if n.Type == html.ElementNode {
			visit(n)
		}
	}
}

func attr(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

// loads lists everything in a page that would make a browser fetch or run something.
func loads(t *testing.T, page string) []string {
	var found []string
	parse(t, page, func(n *html.Node) {
		switch n.Data {
		case "html", "head", "meta", "title", "style", "body", "header", "main", "section", "figure", "figcaption", "details", "summary",
			"h1", "h2", "h3", "p", "b", "em", "small", "span", "code", "pre", "ul", "li", "dl", "dt", "dd", "div",
			"table", "caption", "thead", "tbody", "tr", "th", "td", "svg", "desc", "g", "path", "text", "circle":
		default:
			found = append(found, "<"+n.Data+">")
		}
		for _, a := range n.Attr {
			switch a.Key {
			case "lang", "charset", "name", "content", "class", "id", "role", "tabindex", "title", "scope", "colspan", "open",
				"width", "height", "viewbox", "viewBox", "d", "x", "y", "dy", "cx", "cy", "r", "text-anchor":
			default:
				if !strings.HasPrefix(a.Key, "aria-") {
					found = append(found, n.Data+" "+a.Key+"="+a.Val)
				}
			}
		}
		if n.Data == "style" && regexp.MustCompile(`@import|url\(`).MatchString(n.FirstChild.Data) {
			found = append(found, "a style that loads")
		}
	})
	return found
}

const attack = `"><script>alert(1)</script><img src=x onerror=alert(2)>'` + "`{{.}}</style></svg></title>javascript:alert(3)"

// hostile is a run in which every name tries to inject code.
func hostile() *Report {
	d := chunkLike()
	r := d.Run
	r.ID, r.Experiment.Name, r.Experiment.Question, r.Experiment.Source = attack, attack, attack, attack
	r.Command, r.Warnings, r.Environment.CPU = []string{attack}, []string{attack}, attack
	r.Experiment.Axes = append(r.Experiment.Axes, attack)
	r.Skipped = []results.Skipped{{Params: map[string]string{attack: attack}, Reason: attack}}
	for i := range d.Summary.Variants {
		v := &d.Summary.Variants[i]
		v.Variant.Params[attack] = fmt.Sprint(attack, i%2)
		v.Variant.Params["chunking"] += attack
		v.Verdict, v.Error, v.Variant.Name = attack, attack, attack
	}
	for i := range d.Summary.Results {
		d.Summary.Results[i].Sentence, d.Summary.Results[i].Attribution = attack, &analysis.Attribution{Slower: attack, Faster: attack}
		d.Summary.Results[i].Conditions = map[string]string{attack: attack}
	}
	for i := range r.Trials {
		tr := &r.Trials[i]
		tr.Problem, tr.Warning, tr.Violations = attack, attack, []string{attack}
		tr.ErrorsByCode = map[string]uint64{attack: 1}
		tr.Processes[attack] = results.Process{CPUS: 1}
		tr.Events = []results.Event{{Description: attack}}
		tr.Profiles = []string{"javascript:alert(4)", "//example.com/x", attack, attack + "/cpu.pb.gz"}
	}
	return d
}

func TestHostileNames(t *testing.T) {
	page := render(t, hostile().WriteHTML)
	found := loads(t, page)
	assert.LessOrEqual(t, len(found), 0, "got in: %q", found)
	assert.Contains(t, page, "&lt;script&gt;alert(1)", "the names are not there, escaped")
}

// The page loads nothing, has no broken references, and can be read aloud.
func TestHTML(t *testing.T) {
	reference := func() *Report { d, _ := Load("../../../profiles/reference"); return d } // with histograms
	for name, like := range map[string]func() *Report{"quick": quickLike, "chunk-size": chunkLike, "reference": reference} {
		d := like()
		page := render(t, d.WriteHTML)
		found := loads(t, page)
		assert.LessOrEqual(t, len(found), 0, "%s: the page is not self-contained: %q", name, found)
		ids, refs, rows := map[string]bool{}, []string{}, 0
		parse(t, page, func(n *html.Node) {
			if id := attr(n, "id"); id != "" && ids[id] {
				t.Errorf("%s: id %q twice", name, id)
			} else {
				ids[id] = true
			}
			refs = append(refs, strings.Fields(attr(n, "aria-labelledby"))...)
			switch {
			case n.Data == "svg" && attr(n, "role") != "img" && attr(n, "aria-hidden") != "true":
				t.Errorf("%s: an svg is neither an image with a title nor hidden", name)
			case n.Data == "th" && attr(n, "scope") == "":
				t.Errorf("%s: a th without scope", name)
			case n.Data == "tr" && attr(n, "class") == "more":
				rows++
			case n.Data == "path" && regexp.MustCompile("NaN|Inf").MatchString(attr(n, "d")):
				t.Errorf("%s: path %q", name, attr(n, "d"))
			}
		})
		for _, r := range refs {
			assert.True(t, ids[r], "%s: nothing has the id %q that is referred to", name, r)
		}
		assert.Equal(t, len(d.Run.Variants), rows, "%s: details of %d variants", name, rows)
	}
}

// browse opens a page in a browser window of that size and returns its elements as
// scripts left them.
func browse(t *testing.T, page, window string) string {
	t.Helper()
	browser := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if p, err := exec.LookPath(name); err == nil {
			browser = p
			break
		}
	}
	if browser == "" {
		t.Skip("no chromium on PATH: the page is not opened in a browser")
	}
	file := filepath.Join(t.TempDir(), "report.html")
	require.NoError(t, os.WriteFile(file, []byte(page), 0o600))
	cmd := exec.CommandContext(t.Context(), browser, "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--enable-logging=stderr",
		"--user-data-dir="+t.TempDir(), "--window-size="+window, "--dump-dom", "file://"+file)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", browser, err, stderr.String())
	}
	console := regexp.MustCompile(`(?m)^.*CONSOLE.*$`).FindAllString(stderr.String(), -1)
	assert.LessOrEqual(t, len(console), 0, "the console says %q", console)
	return string(out)
}

// In a browser the page takes at most four screens, is never wider than its window, and a row unfolds to
// its details, by a click or when the address names it. No table needs scrolling.
func TestChromium(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	probe := `<script>addEventListener("load", () => {
  const found = document.body.dataset, more = document.querySelector("tr.more");
  found.height = document.documentElement.scrollHeight;
  found.folded = more.offsetHeight === 0;
  more.previousElementSibling.querySelector("summary").click();
  found.unfolded = more.offsetHeight > 300;
  found.wide = document.documentElement.scrollWidth > innerWidth;
  location.hash = "v02";
  found.named = document.getElementById("v02").closest("tr").nextElementSibling.offsetHeight > 300;
  document.querySelectorAll("tr details").forEach(row => { row.open = true });
  found.cut = [...document.querySelectorAll(".scroll")].some(box => box.scrollWidth > box.clientWidth);
});</script>`
	for name, like := range map[string]func() *Report{"quick": quickLike, "chunk-size": chunkLike} {
		d := like()
		page := strings.Replace(render(t, d.WriteHTML), "<body>", "<body>"+probe, 1)
		for _, window := range []string{"1400,900", "500,900"} {
			body := regexp.MustCompile(`<body[^>]*>`).FindString(browse(t, page, window))
			for _, want := range []string{`data-folded="true"`, `data-unfolded="true"`, `data-named="true"`, `data-wide="false"`, `data-cut="false"`} {
				assert.Contains(t, body, want, "%s, %s: %s is not in %s", name, window, want, body)
			}
			height, _ := strconv.Atoi(regexp.MustCompile(`data-height="(\d+)"`).FindStringSubmatch(body)[1])
			if window == "1400,900" && height > 4*900 {
				t.Errorf("%s: %d pixels are more than four screens", name, height)
			}
		}
	}
}
