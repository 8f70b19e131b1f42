package targetfile

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/driver/service"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// settingTypes has the Go type for each value of declaration.Type.
var settingTypes = map[string]reflect.Type{
	"int":      reflect.TypeFor[int64](),
	"float":    reflect.TypeFor[float64](),
	"bool":     reflect.TypeFor[bool](),
	"duration": reflect.TypeFor[time.Duration](),
	"size":     reflect.TypeFor[setting.Size](),
	"string":   reflect.TypeFor[string](),
}

var (
	flagPattern     = regexp.MustCompile(`^--?\w[\w.-]*$`)
	variablePattern = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)
)

// declaration is one entry under the key settings. Its key says how the value reaches the server:
// --name is a flag, NAME an environment variable, and name only a placeholder.
type declaration struct {
	Name      service.Text   `yaml:"name"`
	Help      service.Text   `yaml:"help"`
	Default   service.Text   `yaml:"default"`
	Try       []service.Text `yaml:"try"`
	Type      service.Text   `yaml:"type"`
	Values    []service.Text `yaml:"values"`
	Min       service.Text   `yaml:"min"`
	Max       service.Text   `yaml:"max"`
	Needs     service.Text   `yaml:"needs"`
	Guarantee bool           `yaml:"guarantee"`
	// Legacy is the name of the flag in older versions of the server.
	Legacy service.Text `yaml:"legacy"`

	key    service.Text
	name   string // in --set and in reports
	goType reflect.Type
}

func (d *declaration) isFlag() bool { return flagPattern.MatchString(d.key.Value) }

func (d *declaration) isVariable() bool { return variablePattern.MatchString(d.key.Value) }

func (d *declaration) isPlaceholder() bool { return !d.isFlag() && !d.isVariable() }

// parseSettings parses the value of the key settings.
func parseSettings(n *yaml.Node) ([]declaration, error) {
	if err := checkShape(n, reflect.TypeFor[map[string]yaml.Node](), "settings"); err != nil && !n.IsZero() {
		return nil, err
	}
	var declarations []declaration
	for pair := range slices.Chunk(n.Content, 2) {
		d := declaration{key: service.Text{Value: pair[0].Value, Line: pair[0].Line}}
		if err := d.decode(pair[1]); err != nil {
			return nil, err
		}
		if err := d.resolve(); err != nil {
			return nil, err
		}
		declarations = append(declarations, d)
	}
	return declarations, nil
}

// decode decodes a mapping, or the short form: a list of the default and the values to try, with the
// help text in a comment.
func (d *declaration) decode(n *yaml.Node) error {
	if n.Kind == yaml.MappingNode {
		return decodeStrictly(n, d, "the setting "+d.key.Value)
	}
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		return d.key.Errorf("the setting %s must be a list of its default and the values to try, such as [16, 1, 64], "+
			`or a mapping with the key "default"`, d.key)
	}
	var values []service.Text
	if err := n.Decode(&values); err != nil {
		return err
	}
	d.Default = values[0]
	d.Try = values[1:]
	d.Help.Value = strings.TrimLeft(n.LineComment, "# ")
	return nil
}

// resolve derives the name and the type, and validates the declaration.
func (d *declaration) resolve() error {
	derived := strings.NewReplacer("_", "-", ".", "-").Replace(strings.TrimLeft(d.key.Value, "-"))
	d.name = cmp.Or(d.Name.Value, strings.ToLower(derived))
	switch {
	case !namePattern.MatchString(d.name), d.isPlaceholder() && d.name != d.key.Value:
		return d.key.Errorf("the setting %s must be a --flag, an ENVIRONMENT_VARIABLE or a placeholder, "+
			"and its name must consist of lowercase letters, digits and dashes", d.key)
	case isNodePlaceholder(d.name) && d.isPlaceholder():
		return d.key.Errorf("${%s} is a placeholder of raftbench; choose another name for the setting", d.name)
	case d.Default.IsZero():
		return d.key.Errorf("the setting %s has no default", d.key)
	case !d.Legacy.IsZero() && (!d.isFlag() || !flagPattern.MatchString(d.Legacy.Value)):
		return d.Legacy.Errorf("legacy requires that both %s and %s are flags", d.key, d.Legacy)
	}

	typeName := cmp.Or(d.Type.Value, d.inferType())
	if d.goType = settingTypes[typeName]; d.goType == nil {
		known := slices.Sorted(maps.Keys(settingTypes))
		return d.Type.Errorf("type %q is not one of %s%s",
			typeName, strings.Join(known, ", "), cli.DidYouMean(typeName, known))
	}
	if limit := cmp.Or(d.Min, d.Max); !limit.IsZero() && (typeName == "string" || typeName == "bool") {
		return limit.Errorf("min and max have no effect on %s, whose type is %s", d.name, typeName)
	}
	return d.validateValues()
}

// inferType returns the first type that prints all listed values exactly as they are written, so that
// the server receives them unchanged.
func (d *declaration) inferType() string {
	for _, name := range []string{"int", "float", "bool", "duration"} {
		s := scratchSetting(settingTypes[name], `setting:"scratch"`)
		changes := func(value service.Text) bool {
			return s.Set(value.Value) != nil || s.Validate() != nil || ServerValue(s) != value.Value
		}
		if !slices.ContainsFunc(slices.Concat([]service.Text{d.Default}, d.Try, d.Values), changes) {
			return name
		}
	}
	return "string"
}

// validateValues checks every value in the declaration, because package setting panics on a tag that
// it cannot parse.
func (d *declaration) validateValues() error {
	s := scratchSetting(d.goType, d.field("Scratch", false).Tag)
	for _, value := range slices.Concat(d.Values, d.Try) {
		if value.IsZero() || strings.Contains(value.Value, ",") {
			return d.key.Errorf("the values of %s must neither be empty nor contain a comma; use --vary for %q",
				d.name, value)
		}
	}
	for _, limit := range []service.Text{d.Min, d.Max} {
		if limit.IsZero() {
			continue
		}
		if err := s.Set(limit.Value); err != nil {
			return limit.Errorf("the limit %w", err)
		}
	}
	for _, value := range slices.Concat([]service.Text{d.Default}, d.Try, d.Values) {
		if err := cmp.Or(s.Set(value.Value), s.Validate()); err != nil {
			return value.Errorf("%w", err)
		}
	}
	return nil
}

// neededSettings returns the names of the settings that the key needs refers to.
func (d *declaration) neededSettings() []string {
	if d.Needs.IsZero() {
		return nil
	}
	if name, _, hasValues := strings.Cut(d.Needs.Value, "="); hasValues {
		return []string{name}
	}
	return strings.Split(d.Needs.Value, ",")
}

// field returns the setting as a field of the settings struct. A setting that configures the server
// gets a source tag, which makes raftbench reject it at --endpoints.
func (d *declaration) field(goName string, configuresServer bool) reflect.StructField {
	tag := fmt.Sprintf("setting:%q usage:%q default:%q try:%q values:%q min:%q max:%q needs:%q guarantee:%q",
		d.name, cmp.Or(d.Help, d.key), d.Default, joinTexts(d.Try), joinTexts(d.Values), d.Min, d.Max, d.Needs,
		strconv.FormatBool(d.Guarantee))
	if configuresServer {
		tag += fmt.Sprintf(" source:%q", d.key)
	}
	return reflect.StructField{Name: goName, Type: d.goType, Tag: reflect.StructTag(tag)}
}

func joinTexts(texts []service.Text) string {
	var values []string
	for _, text := range texts {
		values = append(values, text.Value)
	}
	return strings.Join(values, ",")
}

// scratchSetting returns a setting that belongs to no target, with which to parse values.
func scratchSetting(t reflect.Type, tag reflect.StructTag) setting.Setting {
	config := reflect.StructOf([]reflect.StructField{{Name: "Scratch", Type: t, Tag: tag}})
	return setting.List(reflect.New(config).Interface())[0]
}

// newSettings returns a pointer to a struct of the given type that holds the defaults.
func newSettings(t reflect.Type) any {
	settings := reflect.New(t).Interface()
	setting.SetDefaults(settings)
	return settings
}

// ServerValue formats a setting for a server: a size in bytes, and a number without an exponent.
func ServerValue(s setting.Setting) string {
	value := s.String()
	switch s.Type() {
	case "SIZE":
		size, _ := setting.ParseSize(value) // cannot fail on a setting's own output
		return strconv.FormatInt(int64(size), 10)
	case "N":
		if x, err := strconv.ParseFloat(value, 64); err == nil && strings.Contains(value, "e") {
			return strconv.FormatFloat(x, 'f', -1, 64)
		}
	}
	return value
}

// settingNames returns the names of the file's settings, including those of the client once the
// client side has been parsed.
func (f *File) settingNames() []string {
	var names []string
	for _, d := range f.settings {
		names = append(names, d.name)
	}
	if f.service != nil {
		for _, field := range f.service.SettingFields() {
			names = append(names, field.Tag.Get("setting"))
		}
	}
	return names
}
