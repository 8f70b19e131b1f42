package experiment

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/node"
	"raftlab/kv/setting"
)

const referencePath = "../../../docs/settings-reference.md"

// The settings reference matches the declarations of the settings. -rewrite regenerates it.
func TestSettingsReference(t *testing.T) {
	want := formatReference(t)
	if *update {
		require.NoError(t, os.WriteFile(referencePath, []byte(want), 0o644))
	}
	got, err := os.ReadFile(referencePath)
	require.NoError(t, err)
	assert.Empty(t, cmp.Diff(want, string(got)), "the reference is stale; run make settings-reference")

	for _, s := range new(DefaultSettings(targets)).All() {
		assert.Contains(t, want, "\n| `"+s.Name+"` |", "no section lists this setting")
	}
}

// referenceSection is a table of the reference.
type referenceSection struct {
	title      string
	intro      string
	configs    []any // pointers to the structs that declare the settings
	isIdentity bool  // selects either the settings that identify a node, or all others
}

func formatReference(t *testing.T) string {
	t.Helper()
	defaults := DefaultSettings(targets)
	server := defaults
	server.Node = node.DefaultConfig()
	server.Node.Storage = node.StorageWAL
	empty := parse(t, "name: empty")
	plain, err := Load(PlainLoad, targets)
	require.NoError(t, err)
	sections := []referenceSection{
		{
			title:   "Target and workload",
			intro:   "`raftbench` also has the targets [`hashicorp` and `etcd-raft`](libraries.md#run-the-real-library).",
			configs: []any{&defaults, &defaults.Load},
		},
		{
			title:   "Clients",
			intro:   "These settings determine how the load generator calls the system under test.",
			configs: []any{&defaults.Client},
		},
		{
			title:   "Cluster",
			intro:   "These settings describe the cluster that `raftbench` starts.",
			configs: []any{&defaults.Cluster},
		},
		{
			title: "Hardware",
			intro: "These settings describe what the nodes of any target run on. All except `cores` and `client-delay` are\n" +
				"also flags of `raftkv serve`, which [emulates no disk by default](benchmarks.md#the-defaults).",
			configs: []any{&defaults.Cluster.Hardware},
		},
		{
			title: "Nodes",
			intro: "These are flags of both `raftkv serve` and `raftbench`. The defaults are those of `raftkv serve`,\n" +
				"from which [`raftbench` differs in `storage` and `codec`](benchmarks.md#the-defaults).",
			configs: []any{&server.Node},
		},
		{
			title:      "Node identity, addresses and TLS",
			intro:      "These are flags of `raftkv serve` only, and `raftkv help serve` has their whole descriptions.",
			configs:    []any{&server.Node},
			isIdentity: true,
		},
		{
			title: "Measurement",
			intro: "These keys go under `measure` in an experiment file. All except `interval` are also flags, which\n" +
				"`raftbench help run` describes. The built-in experiments and a comparison of flags choose their own\n" +
				"lengths and repetitions, which a run prints first. Unless you set a length, it [adapts to the\n" +
				"load](accuracy.md#how-latency-is-measured).",
			configs: []any{&empty.Measure},
		},
	}

	intro, err := os.ReadFile("testdata/reference-intro.txt")
	require.NoError(t, err)
	var b strings.Builder
	b.Write(intro)
	for _, section := range sections {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n", section.title, section.intro)
		b.WriteString("| Setting | Values | Default | Description |\n|---|---|---|---|\n")
		for _, config := range section.configs {
			for _, s := range setting.List(config) {
				if s.IsIdentity == section.isIdentity {
					require.NotEmpty(t, s.Usage, "setting %s has no description", s.Name)
					if text, ok := nodeDefaults[s.Name]; ok && config == &defaults.Cluster.Hardware {
						s.Usage += derivedDefault + text + ")"
					}
					defaultValue := referenceDefault(s, &plain.Measure)
					b.WriteString(formatReferenceRow(withTargets(s, targets), tagOf(config, s.Name), defaultValue))
				}
			}
		}
	}
	return b.String()
}

// tagOf returns the struct tag that declares a setting.
func tagOf(config any, name string) reflect.StructTag {
	for field := range reflect.TypeOf(config).Elem().Fields() {
		if field.Tag.Get("setting") == name {
			return field.Tag
		}
	}
	return ""
}

// derivedDefault introduces a default that depends on other settings or on the machine, at the end of a description.
const derivedDefault = " (default: "

// referenceDefault returns the default of a setting. plain is the measurement of a run without an experiment.
func referenceDefault(s setting.Setting, plain *Measure) string {
	_, derived, isDerived := strings.Cut(s.Usage, derivedDefault)
	ofPlain, isMeasure := setting.Lookup(plain, s.Name)
	switch {
	case isDerived:
		return markUpCode(strings.TrimSuffix(derived, ")"))
	case isMeasure && ofPlain.String() != s.String():
		return fmt.Sprintf("`%s` for a single load, `%s` in an experiment file", ofPlain.String(), s.String())
	case s.String() == "":
		return "none"
	}
	return "`" + s.String() + "`"
}

var (
	// sentencePattern captures the first sentence or clause of a description. It does not end within a quotation.
	sentencePattern = regexp.MustCompile(`^((?:"[^"]*"|.)*?)(?:[.;:] |$)`)
	zeroPattern     = regexp.MustCompile(` \(0: [^)]*\)`)
)

// explainedInFull are the settings whose values cannot be understood from their names.
var explainedInFull = []string{"topology", "batching", "chunking"}

// summarize returns the first sentence of a description, and what it says about the value 0.
func summarize(s setting.Setting) string {
	usage, _, _ := strings.Cut(s.Usage, derivedDefault)
	if slices.Contains(explainedInFull, s.Name) {
		return strings.ToUpper(usage[:1]) + usage[1:]
	}
	sentence := sentencePattern.FindStringSubmatch(zeroPattern.ReplaceAllString(usage, ""))[1]
	return strings.ToUpper(sentence[:1]) + sentence[1:] + zeroPattern.FindString(usage)
}

func formatReferenceRow(s setting.Setting, tag reflect.StructTag, defaultValue string) string {
	sentences := []string{markUpCode(summarize(s))}
	if s.Source != "" {
		sentences = append(sentences, "Maps to "+markUpCode(s.Source))
	}
	if s.AffectsGuarantee {
		sentences = append(sentences, "**Affects a guarantee**")
	}
	cells := []string{"`" + s.Name + "`", referenceValues(s, tag), defaultValue, strings.Join(sentences, ". ") + "."}
	return "| " + strings.Join(cells, " | ") + " |\n"
}

// typeNames spells out the placeholders of setting.Setting.Type.
var typeNames = map[string]string{
	"N":         "number",
	"N|MIN-MAX": "number or range",
	"P":         "probability",
	"SIZE":      "size",
	"SIZE/s":    "bandwidth",
	"DUR":       "duration",
	"TEXT":      "text",
	"FILE":      "file",
	"DIR":       "directory",
	"HOST:PORT": "host:port",
	"EVENT;...": "list of events",
	"bool":      "`true`, `false`",
}

// referenceValues lists the values of a setting, or gives its type and its limits.
func referenceValues(s setting.Setting, tag reflect.StructTag) string {
	if len(s.Values) > 0 {
		return "`" + strings.Join(s.Values, "`, `") + "`"
	}
	text, known := typeNames[s.Type()]
	if !known {
		text = "`" + strings.ReplaceAll(s.Type(), "|", `\|`) + "`"
	}
	minimum, allowsZero := strings.CutPrefix(tag.Get("min"), "0|")
	maximum := tag.Get("max")
	switch {
	case minimum != "" && maximum != "":
		text += ", " + minimum + " to " + maximum
	case minimum != "":
		text += ", at least " + minimum
	case maximum != "":
		text += ", at most " + maximum
	}
	if allowsZero {
		text += ", or 0"
	}
	return text
}

// codePattern matches quoted text, flags, name=value pairs, Go identifiers and hyphenated words.
var codePattern = regexp.MustCompile(
	`"[^"]+"|\B'[^']+'\B|--[a-z-]+|[a-z-]+=[a-z-]+|\b[a-z]+(?:\.[A-Z]\w+)+|[a-z]+(?:-[a-z]+)+`)

// markUpCode puts the parts of a description that a user would type into backquotes.
func markUpCode(text string) string {
	return codePattern.ReplaceAllStringFunc(text, func(match string) string {
		field := declared(new(DefaultSettings(targets)), match)
		isOrdinaryWord := field.Name == "" && !strings.ContainsAny(match, `"'=.`) && !strings.HasPrefix(match, "--")
		if isOrdinaryWord {
			return match
		}
		return "`" + strings.Trim(match, `"'`) + "`"
	})
}
