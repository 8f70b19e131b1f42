package experiment

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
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
	empty, err := parseBuiltIn([]byte("name: empty"), "empty.yaml", targets)
	require.NoError(t, err)
	sections := []referenceSection{
		{
			title:   "Target and workload",
			intro:   "These settings select the system under test and describe the load that it receives.",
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
			title: "Nodes",
			intro: "These settings configure each node. Every one of them is both a flag of `raftkv serve` and a\n" +
				"setting of experiments. The defaults are those of `raftkv serve`, from which\n" +
				"[`raftbench` differs in `storage` and `codec`, and in `disk-delay` in a simulation]" +
				"(benchmarks.md#the-defaults).",
			configs: []any{&server.Node},
		},
		{
			title: "Node identity, addresses and TLS",
			intro: "These are flags of `raftkv serve` only. In an experiment, `raftbench` chooses them for each node.\n" +
				"For the flags that control logging, profiling and shutdown, see `raftkv help serve`.",
			configs:    []any{&server.Node},
			isIdentity: true,
		},
		{
			title: "Measurement",
			intro: "These keys go under `measure` in an experiment file and cannot be varied. All except `interval` are\n" +
				"also flags of `raftbench run`, as in `--duration 5s`.",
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
					b.WriteString(formatReferenceRow(withTargets(s, targets), tagOf(config, s.Name)))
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

func formatReferenceRow(s setting.Setting, tag reflect.StructTag) string {
	// A default that is derived from other settings or from the machine is given in words.
	usage, derived, isDerived := strings.Cut(s.Usage, " (default: ")
	defaultValue := "`" + s.String() + "`"
	switch {
	case isDerived:
		defaultValue = markUpCode(strings.TrimSuffix(derived, ")"))
	case s.String() == "":
		defaultValue = "none"
	}

	description := markUpValues(markUpCode(strings.ToUpper(usage[:1])+usage[1:]), s.Values)
	sentences := []string{description}
	if required := referenceRequirements(s); required != "" && !strings.Contains(description, required) {
		sentences = append(sentences, "Requires "+required)
	}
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

// referenceRequirements says what a setting needs in order to have an effect.
func referenceRequirements(s setting.Setting) string {
	var all []string
	if needs := s.Needs(); needs != "" {
		prefix := ""
		if other, values, hasValues := strings.Cut(needs, "="); hasValues {
			prefix = other + "="
			needs = values
		}
		all = append(all, "`"+prefix+strings.ReplaceAll(needs, ",", "` or `"+prefix)+"`")
	}
	r, hasCondition := requirementsOf(new(DefaultSettings(targets)).Spec())[s.When]
	// The introduction says once that the settings of nodes don't apply to a running cluster.
	_, isNodeSetting := setting.Lookup(new(node.Config), s.Name)
	isGeneral := r.description == needsManagedNodes || isNodeSetting && r.description == needsManagedCluster
	if hasCondition && !isGeneral {
		all = append(all, markUpCode(strings.Replace(r.description, needsScans, "a workload with scans", 1)))
	}
	return strings.Join(all, " and ")
}

// codePattern matches quoted text, flags, name=value pairs, Go identifiers and hyphenated words.
var codePattern = regexp.MustCompile(
	`"[^"]+"|\B'[^']+'\B|--[a-z-]+|[a-z-]+=[a-z-]+|\b[a-z]+(?:\.[A-Z]\w+)+|[a-z]+(?:-[a-z]+)+`)

// markUpCode puts the parts of a description that a user would type into backquotes.
func markUpCode(text string) string {
	return codePattern.ReplaceAllStringFunc(text, func(match string) string {
		field, _ := new(DefaultSettings(targets)).lookup(match)
		isOrdinaryWord := field.Name == "" && !strings.ContainsAny(match, `"'=.`) && !strings.HasPrefix(match, "--")
		if isOrdinaryWord {
			return match
		}
		return "`" + strings.Trim(match, `"'`) + "`"
	})
}

// markUpValues puts a setting's values into backquotes where they begin a clause. Elsewhere, words
// such as "stream" and "entry" have their ordinary meaning.
func markUpValues(text string, values []string) string {
	for _, value := range values {
		pattern := regexp.MustCompile(`([:;.,] (?:and |but |Only )?|\) or |\()(` + regexp.QuoteMeta(value) + `)([ :)])`)
		text = pattern.ReplaceAllString(text, "$1`$2`$3")
	}
	return text
}
