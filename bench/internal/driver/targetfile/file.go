package targetfile

import (
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/driver/service"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/cli"
)

//go:embed targets/*.yaml
var builtInFiles embed.FS

var namePattern = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// File is a target file that has been validated. It is safe for concurrent use.
type File struct {
	// Name is the name of the target.
	Name string
	// Path is the absolute path of the file. It is empty for a built-in one.
	Path string
	// Source is the text of the file.
	Source string

	origin   string // how errors name the file
	doc      document
	service  *service.Service
	settings []declaration
	defaults any      // see target.System.Settings
	secrets  []string // the values of the environment variables under the key start

	versions sync.Map // from the path of a server to its version
	running  sync.Map // from each address of a node that has been started to its *node
}

// Names returns the names of the built-in files in alphabetical order.
func Names() []string {
	paths, _ := fs.Glob(builtInFiles, "targets/*.yaml") // the pattern is valid
	var names []string
	for _, path := range paths {
		names = append(names, baseName(path))
	}
	return names
}

// IsPath reports whether the value of the target setting is the path of a file rather than a name.
func IsPath(value string) bool { return strings.ContainsAny(value, "./") }

// IsTargetFile reports whether a path names a YAML file with the key put or start, which tells a
// target file from an experiment.
func IsTargetFile(path string) bool {
	if !IsPath(path) {
		return false
	}
	source, err := os.ReadFile(path) //nolint:gosec // the user chooses the file
	var keys struct{ Put, Start yaml.Node }
	return err == nil && yaml.Unmarshal(source, &keys) == nil && (!keys.Put.IsZero() || !keys.Start.IsZero())
}

func baseName(path string) string { return strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)) }

// Load reads and validates a built-in file or, if [IsPath] is true of name, a user's file. It runs
// no command. Errors are of type *results.UsageError, and name the file and the line.
func Load(name string) (*File, error) {
	f := &File{Name: baseName(name), origin: name}
	var source []byte
	var err error
	if IsPath(name) {
		if f.Path, err = filepath.Abs(name); err == nil {
			source, err = os.ReadFile(name) //nolint:gosec // the user chooses the file
		}
	} else {
		f.origin += ".yaml"
		source, err = builtInFiles.ReadFile("targets/" + f.origin)
	}
	if err != nil {
		return nil, results.Usagef("target file: %w", err)
	}

	f.Source = string(source)
	if err := f.parse(); err != nil {
		return nil, f.usageError(err)
	}
	return f, nil
}

func (f *File) usageError(err error) error { return &results.UsageError{Where: f.origin, Err: err} }

func (f *File) parse() (err error) {
	if err := f.doc.decode(f.Source); err != nil {
		return err
	}
	f.Name = cmp.Or(f.doc.Name.Value, f.Name)
	if !namePattern.MatchString(f.Name) {
		return f.doc.Name.Errorf("the name %q must start with a letter and consist of lowercase letters, digits and "+
			`dashes; set another with the key "name"`, f.Name)
	}
	if f.settings, err = parseSettings(&f.doc.Settings); err != nil {
		return err
	}
	f.secrets = f.doc.Start.variableValues()
	f.service, err = service.New(&f.doc.Description, service.Options{
		Name:     f.Name,
		Dir:      f.dir(),
		Lookup:   f.lookupForClient,
		Declared: f.isDeclaredForClient,
		Secrets:  f.secrets,
	})
	if err != nil {
		return err
	}
	if err := f.validateStart(); err != nil {
		return err
	}
	return f.buildSettings()
}

// dir returns the directory at which the relative paths of the file start.
func (f *File) dir() string { return filepath.Dir(f.Path) }

// System returns the target that the file describes.
func (f *File) System() target.System {
	system := f.service.System()
	system.Usage = cmp.Or(f.doc.Usage.Value, "the store in "+f.origin)
	system.Settings = f.defaults
	system.AsyncReplication = f.doc.Replication.Value == asynchronous
	if start := f.doc.Start; start != nil {
		system.Start = f.start
		system.StartTimeout = start.Timeout
		system.SuspendWhenIdle = start.SuspendWhenIdle
		system.SupportsRelay = slices.ContainsFunc(start.placeholders(), isRelay)
		system.SupportsJoins = start.Join != nil
	}
	return system
}

// ReportsApplied reports whether the file says how to read a node's applied index.
func (f *File) ReportsApplied() bool { return !f.doc.Status.Applied.IsZero() }

// ReportsLeader reports whether the file says how to recognize the leader by its status.
func (f *File) ReportsLeader() bool { return !f.doc.Status.Leader.IsZero() }

// Info describes the file for the record of a run. It has a hash instead of the text, which may
// contain a secret.
func (f *File) Info() results.TargetFile {
	hash := sha256.Sum256([]byte(f.Source))
	return results.TargetFile{Target: f.Name, Path: f.Path, SHA256: hex.EncodeToString(hash[:])}
}

// CheckSettings returns a *results.UsageError for the first setting of the file whose name is
// reserved, or whose needs key refers to a setting that is neither in the file nor reserved.
func (f *File) CheckSettings(reserved []string) error {
	known := slices.Concat(f.settingNames(), reserved)
	for _, d := range f.settings {
		if slices.Contains(reserved, d.name) {
			return f.usageError(d.key.Errorf("the setting name %q is reserved by raftbench; "+
				`choose another with the key "name"`, d.name))
		}
		for _, name := range d.neededSettings() {
			if !slices.Contains(known, name) {
				return f.usageError(d.Needs.Errorf("%s needs the unknown setting %q%s", d.name, name, cli.DidYouMean(name, known)))
			}
		}
	}
	return nil
}

// buildSettings creates the settings struct, which has the client's settings, the path of the server
// and the settings that the file declares.
func (f *File) buildSettings() error {
	fields := f.service.SettingFields()
	if f.hasBin() {
		fields = append(fields, f.binField())
	}
	var taken []string
	for _, field := range fields {
		taken = append(taken, field.Tag.Get("setting"))
	}
	for i, d := range f.settings {
		if slices.Contains(taken, d.name) {
			return d.key.Errorf(`there already is a setting %q; choose another name with the key "name"`, d.name)
		}
		taken = append(taken, d.name)

		// A placeholder that the client uses also has an effect at --endpoints.
		configuresServer := !d.isPlaceholder() || !f.service.Uses(d.name)
		fields = append(fields, d.field(fmt.Sprint("Declared", i), configuresServer))
	}
	f.defaults = newSettings(reflect.StructOf(fields))
	return nil
}
