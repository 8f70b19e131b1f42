package driver

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"raftlab/bench/internal/driver/targetfile"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

var namePattern = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// Registry holds the targets that one command can use. Target files join it only when a flag or an
// experiment names them, so that their settings do not appear in other runs.
//
// Methods that add a target are not safe for concurrent use, and must not be called once a run has
// started. All, Names and Lookup may be called on a nil Registry, which is empty.
type Registry struct {
	drivers  []*Driver
	reserved []string          // the settings that apply to every target
	aliases  map[string]string // the name of the target for each path, as the user wrote it
}

// NewRegistry returns a registry with the given drivers. reserved lists the settings that apply to
// every target, so that none can declare them.
func NewRegistry(reserved []string, drivers ...*Driver) *Registry {
	return &Registry{drivers: drivers, reserved: reserved, aliases: map[string]string{}}
}

// Clone returns a registry with the same targets, to which others can be added without affecting r.
func (r *Registry) Clone() *Registry {
	return &Registry{drivers: slices.Clone(r.drivers), reserved: r.reserved, aliases: maps.Clone(r.aliases)}
}

// All returns the drivers in the order in which they were added. The caller must not modify them.
func (r *Registry) All() []*Driver {
	if r == nil {
		return nil
	}
	return r.drivers
}

// Names returns the names of the targets in the order in which they were added.
func (r *Registry) Names() []string {
	var names []string
	for _, d := range r.All() {
		names = append(names, d.Name)
	}
	return names
}

// Lookup returns the driver of the named target, or nil if there is no such target.
func (r *Registry) Lookup(name string) *Driver {
	for _, d := range r.All() {
		if d.Name == name {
			return d
		}
	}
	return nil
}

// AddSystem adds a store that is described with the public API. It returns an error if the system
// is incomplete, or if its name or settings are invalid.
func (r *Registry) AddSystem(system target.System) error {
	if err := r.validate(&system); err != nil {
		return fmt.Errorf("target %q: %w", system.Name, err)
	}
	r.drivers = append(r.drivers, FromSystem(system))
	return nil
}

func (r *Registry) validate(system *target.System) error {
	switch {
	case !namePattern.MatchString(system.Name):
		return errors.New("the name must consist of lowercase letters, digits and dashes, and start with a letter")
	case r.Lookup(system.Name) != nil:
		return errors.New("a target with this name already exists")
	case system.Connect == nil:
		return errors.New("System.Connect must not be nil")
	case system.Settings == nil:
		return nil
	}

	if t := reflect.TypeOf(system.Settings); t.Kind() != reflect.Pointer || t.Elem().Kind() != reflect.Struct {
		return fmt.Errorf("System.Settings must be a pointer to a struct, not %s", t)
	}
	for _, field := range setting.List(system.Settings) {
		isLinkSetting := system.SupportsRelay && strings.HasPrefix(field.Name, "link-") // the relay applies these
		if slices.Contains(r.reserved, field.Name) || isLinkSetting {
			return fmt.Errorf("the setting name %q is reserved by raftbench; choose another", field.Name)
		}
	}
	if err := setting.ValidateFields(system.Settings); err != nil {
		return fmt.Errorf("System.Settings: %w", err)
	}
	return nil
}

// Use adds the target file that a value of the target setting refers to: a path, or the name of a
// built-in file that no other target has. It does nothing for any other value, and runs none of the
// file's commands. A relative path starts at dir, or at the working directory if dir is empty.
// Errors are of type *results.UsageError.
func (r *Registry) Use(value, dir string) error {
	path := value
	isPath := targetfile.IsPath(value)
	switch {
	case isPath && dir != "" && !filepath.IsAbs(value):
		path = dir + string(filepath.Separator) + value // Join could turn the path into a name
	case isPath:
	case r.Lookup(value) != nil, !slices.Contains(targetfile.Names(), value):
		return nil
	}

	file, err := targetfile.Load(path)
	if err != nil {
		return err
	}
	switch known := r.Lookup(file.Name); {
	case known == nil:
		err = r.addFile(file)
	case known.File == nil || known.File.Path != file.Path:
		err = results.Usagef(`%s: there already is a target %q; give this one another name with the key "name"`,
			file.Path, file.Name)
	}
	if err != nil {
		return err
	}
	r.aliases[value] = file.Name
	return nil
}

func (r *Registry) addFile(file *targetfile.File) error {
	if err := file.CheckSettings(r.reserved); err != nil {
		return err
	}
	if err := r.AddSystem(file.System()); err != nil {
		return &results.UsageError{Where: file.Path, Err: err}
	}
	d := r.Lookup(file.Name)
	d.File = file
	d.ReportsApplied = file.ReportsApplied()
	d.ReportsLeader = file.ReportsLeader()
	return nil
}

// NameOf returns the name of the target for a path that was passed to Use. It returns any other
// value of the target setting unchanged.
func (r *Registry) NameOf(value string) string {
	if name, ok := r.aliases[value]; ok {
		return name
	}
	return value
}
