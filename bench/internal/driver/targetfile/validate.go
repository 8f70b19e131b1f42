package targetfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"raftlab/bench/internal/driver/placeholder"
	"raftlab/bench/internal/driver/service"
	"raftlab/internal/cli"
)

// texts returns all texts of the configuration that may contain placeholders, in the order of the
// file.
func (c *startConfig) texts() []service.Text {
	if c == nil {
		return nil
	}
	texts := []service.Text{c.Command, c.Peer, c.Storage.Memory, c.Storage.WAL, c.Version, c.FlagCheck.Run, c.Pprof}
	texts = slices.AppendSeq(texts, maps.Values(c.Environment))
	texts = slices.AppendSeq(texts, maps.Values(c.Files))
	texts = slices.Concat(texts, stepTexts(c.Setup), c.Join.texts())
	slices.SortStableFunc(texts, func(a, b service.Text) int { return cmp.Compare(a.Line, b.Line) })
	return texts
}

func (j *joinConfig) texts() []service.Text {
	if j == nil {
		return nil
	}
	return append(stepTexts(slices.Concat(j.Before, j.After)), j.Command)
}

func stepTexts(steps []setupStep) (texts []service.Text) {
	for _, step := range steps {
		texts = append(texts, step.Run, step.Call, step.Port, step.Until)
	}
	return texts
}

// commands returns the scripts that run a node.
func (c *startConfig) commands() []service.Text {
	if c.Join == nil || c.Join.Command.IsZero() {
		return []service.Text{c.Command}
	}
	return []service.Text{c.Command, c.Join.Command}
}

// placeholders returns the names of all placeholders in the configuration, without the prefixes
// that select another node.
func (c *startConfig) placeholders() []string {
	var names []string
	for _, text := range c.texts() {
		for _, name := range placeholder.NamesForShell(text.Value) {
			names = append(names, withoutNode(name))
		}
	}
	return names
}

// variableValues returns the values of the environment variables that the configuration refers to.
func (c *startConfig) variableValues() []string {
	var values []string
	for _, name := range c.placeholders() {
		if placeholder.IsVariable(name) {
			values = append(values, os.Getenv(name))
		}
	}
	return values
}

// validateStart checks the key start, and that every setting has an effect.
func (f *File) validateStart() error {
	if c := f.doc.Start; c != nil {
		err := cmp.Or(f.checkPlaceholders(), c.checkKeys(), checkSteps("setup", c.Setup), c.Join.validate(),
			c.FlagCheck.validate(), c.checkScripts())
		if err != nil {
			return err
		}
	}
	for i := range f.settings {
		if err := f.checkEffect(&f.settings[i]); err != nil {
			return err
		}
	}
	return nil
}

func (f *File) checkPlaceholders() error {
	c := f.doc.Start
	known := slices.Concat(nodePlaceholders, f.settingNames())
	for _, text := range c.texts() {
		for _, name := range placeholder.NamesForShell(text.Value) {
			at := f.locate(text, placeholder.Of(name))
			bare := withoutNode(name)
			isStorage := text == c.Storage.Memory || text == c.Storage.WAL
			switch {
			case bare == "bin" && c.Bin.IsZero(), bare == "peers" && c.Peer.IsZero():
				return at.Errorf("${%s} requires the key %q in start", name, strings.TrimSuffix(bare, "s"))
			case (bare == "peers" || bare == "storage") && text == c.Peer, bare == "storage" && isStorage:
				return at.Errorf("${%s} must not be part of its own definition", name)
			case strings.HasPrefix(name, leaderPrefix) && !slices.Contains(c.Join.texts(), text):
				return at.Errorf("${%s} is available only under join", name)
			case isRelay(bare):
				if err := checkRelay(bare, c.placeholders()); err != nil {
					return at.Errorf("%w", err)
				}
			case !isNodePlaceholder(name) && !slices.Contains(known, name) && !placeholder.IsVariable(name):
				return at.Errorf("unknown placeholder ${%s}%s; write $${%[1]s} to leave it to the shell",
					name, cli.DidYouMean(name, known))
			}
		}
	}
	return nil
}

// locate returns text with the line on which a part of it is written, which differs from its first
// line if it has several.
func (f *File) locate(text service.Text, part string) service.Text {
	lines := strings.Split(f.Source, "\n")
	from := min(max(text.Line-1, 0), len(lines))
	text.Line += max(0, slices.IndexFunc(lines[from:], func(line string) bool { return strings.Contains(line, part) }))
	return text
}

// checkKeys checks that the required keys are present, and that the others have an effect.
func (c *startConfig) checkKeys() error {
	used := c.placeholders()
	storage := cmp.Or(c.Storage.Memory, c.Storage.WAL)
	switch {
	case c.Command.IsZero():
		return errors.New(`start requires the key "command"`)
	case !slices.Contains(used, "port"):
		return c.Command.Errorf("the node must accept clients at 127.0.0.1:${port}, but start never uses ${port}")
	case !c.Bin.IsZero() && !slices.Contains(used, "bin"):
		return c.Bin.Errorf("bin has no effect; write ${bin} for the server in command")
	case !c.Peer.IsZero() && !slices.Contains(used, "peers"):
		return c.Peer.Errorf("peer has no effect without ${peers} in command or files")
	case !storage.IsZero() && !c.passes("storage"):
		return storage.Errorf("storage has no effect without ${storage} in command or files")
	case c.Timeout < 0:
		return fmt.Errorf("timeout %v in start must not be negative", c.Timeout)
	}
	for name, value := range c.Environment {
		if name == "" || strings.Contains(name, "=") {
			return value.Errorf("%q is not the name of an environment variable", name)
		}
	}
	for name, text := range c.Files {
		if !filepath.IsLocal(name) {
			return text.Errorf("the file %q must be a relative path within the node's directory", name)
		}
	}
	return nil
}

// passes reports whether a placeholder reaches the running server.
func (c *startConfig) passes(name string) bool {
	reaching := *c
	reaching.Version = service.Text{}
	reaching.FlagCheck = flagCheck{}
	reaching.Join = nil // only some nodes get these
	return slices.Contains(reaching.placeholders(), name)
}

func (j *joinConfig) validate() error {
	if j == nil {
		return nil
	}
	for _, step := range slices.Concat(j.Before, j.After) {
		if step.EachNode {
			return cmp.Or(step.Run, step.Call).Errorf("each-node has no effect under join, whose steps run for the new node")
		}
	}
	return cmp.Or(checkSteps("join.before", j.Before), checkSteps("join.after", j.After))
}

// checkSteps checks the steps under a key.
func checkSteps(key string, steps []setupStep) error {
	for i, step := range steps {
		at := cmp.Or(step.Run, step.Call, step.Port, step.Until)
		switch {
		case step.Run.IsZero() == step.Call.IsZero():
			return at.Errorf(`step %d of %s requires either "run" or "call"`, i+1, key)
		case !step.Port.IsZero() && step.Call.IsZero():
			return step.Port.Errorf(`port has no effect without "call"`)
		}
		sample := placeholder.ReplaceForShell(step.Until.Value, func(string) string { return "1" })
		if _, err := regexp.Compile(sample); err != nil {
			return step.Until.Errorf("until: %w", err)
		}
	}
	return nil
}

// checkScripts checks the syntax of the scripts.
func (c *startConfig) checkScripts() error {
	scripts := append(c.commands(), c.Version, c.FlagCheck.Run)
	steps := c.Setup
	if c.Join != nil {
		steps = slices.Concat(steps, c.Join.Before, c.Join.After)
	}
	for _, step := range steps {
		scripts = append(scripts, step.Run)
	}
	for _, text := range scripts {
		var s script
		s.text = placeholder.ReplaceForShell(text.Value, func(name string) string { return s.refer(name, "1") })
		if _, err := s.render(); err != nil {
			return text.Errorf("%w", err)
		}
	}
	return nil
}

func (c flagCheck) validate() error {
	if c == (flagCheck{}) {
		return nil
	}
	unknown, err := regexp.Compile(c.Unknown.Value)
	switch {
	case err != nil:
		return c.Unknown.Errorf("unknown: %w", err)
	case !slices.Contains(placeholder.NamesForShell(c.Run.Value), "flags"):
		return cmp.Or(c.Run, c.Unknown).Errorf(`flag-check requires the key "run", with ${flags}`)
	case unknown.NumSubexp() != 1:
		return cmp.Or(c.Unknown, c.Run).Errorf(`flag-check requires the key "unknown", ` +
			"a regular expression with one group for the name of the flag")
	}
	return nil
}

// checkEffect returns an error if nothing passes a setting to the server or to the client.
func (f *File) checkEffect(d *declaration) error {
	c := f.doc.Start
	switch {
	case !d.Legacy.IsZero() && (c == nil || c.FlagCheck.Run.IsZero()):
		return d.Legacy.Errorf(`legacy has no effect without the key "flag-check" in start`)
	case d.isPlaceholder() && f.service.Uses(d.name):
		return nil
	case c == nil:
		return d.key.Errorf(`the setting %s has no effect without the key "start"`, d.key)
	case d.isVariable() && !c.Environment[d.key.Value].IsZero():
		return d.key.Errorf("%s is both a setting and a key of environment; remove one of them", d.key)
	case d.isFlag() && !c.passes("flags"):
		return d.key.Errorf("the setting %s has no effect without ${flags} in command", d.key)
	case d.isPlaceholder() && !c.passes(d.name):
		return d.key.Errorf("the setting %s has no effect; use it as ${%[1]s}, or call it --%[1]s to pass it as a flag",
			d.name)
	}
	return nil
}
