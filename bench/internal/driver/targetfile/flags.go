package targetfile

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// serverFlag is a setting that is passed on the command line. It is passed even at its default,
// because the server's own defaults differ between versions.
type serverFlag struct {
	name       string // such as --snapshot-count
	legacyName string // the name to try next if the server does not know this one
	value      string
	declared   *declaration
	required   bool // whether it is an error if the server lacks the flag
}

// applySettings sorts the variant's settings into flags and environment variables.
func (d *deployment) applySettings() {
	for i := range d.file.settings {
		declared := &d.file.settings[i]
		s, _ := setting.Lookup(d.Settings, declared.name)
		byDefault, _ := setting.Lookup(d.file.defaults, declared.name)
		switch {
		case declared.isVariable():
			d.variables = append(d.variables, declared.key.Value+"="+ServerValue(s))
		case declared.isFlag():
			d.flags = append(d.flags, serverFlag{
				name:       declared.key.Value,
				legacyName: declared.Legacy.Value,
				value:      ServerValue(s),
				declared:   declared,
				required:   s.String() != byDefault.String() || slices.Contains(d.Explicit, s.Name),
			})
		}
	}
}

// flagWords returns the value of ${flags}.
func (d *deployment) flagWords(embed embedFunc) string {
	var words []string
	for _, flag := range d.flags {
		words = append(words, embed("flags", flag.name+"="+flag.value))
	}
	return strings.Join(words, " ")
}

// negotiateFlags adapts d.flags to the server's version. A flag that the server does not recognize is
// retried under its legacy name and then dropped. It returns the settings whose flags were dropped,
// and fails if one of them is required.
func (d *deployment) negotiateFlags(ctx context.Context, version string) (unsupported []string, err error) {
	check := d.config.FlagCheck
	if check.Run.IsZero() {
		return nil, nil
	}
	pattern := regexp.MustCompile(check.Unknown.Value) // Load has validated it
	for {
		output, _ := d.nodes[0].run(ctx, check.Run) // the exit status adds nothing to the output
		match := pattern.FindStringSubmatch(output)
		if match == nil {
			return unsupported, ctx.Err()
		}
		isUnknown := func(word string) bool {
			name, _, _ := strings.Cut(word, "=")
			return strings.TrimLeft(name, "-") == strings.TrimLeft(match[1], "-")
		}

		storageWords := strings.Fields(d.storageText().Value)
		if i := slices.IndexFunc(storageWords, isUnknown); i >= 0 {
			return nil, d.unsupportedError(version, storageWords[i], "storage", "use the other value of storage")
		}
		i := slices.IndexFunc(d.flags, func(flag serverFlag) bool { return isUnknown(flag.name) })
		if i < 0 { // any other problem will surface when the server starts
			return unsupported, nil
		}
		switch flag := &d.flags[i]; {
		case flag.legacyName != "":
			flag.name = flag.legacyName
			flag.legacyName = ""
		case flag.required:
			return nil, d.unsupportedError(version, flag.declared.key.Value, flag.declared.name, "omit "+flag.declared.name)
		default:
			unsupported = append(unsupported, flag.declared.name)
			d.flags = slices.Delete(d.flags, i, i+1)
		}
	}
}

func (d *deployment) unsupportedError(version, flag, name, advice string) error {
	server := strings.TrimSpace(d.file.Name + " " + version)
	return target.Permanent(fmt.Errorf("%s lacks %s, which the setting %s requires: %s, or use a newer %s",
		server, flag, name, advice, d.file.Name))
}
