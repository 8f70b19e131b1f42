package targetfile

import (
	"context"
	"debug/elf"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver/placeholder"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/subprocess"
	"raftlab/kv/setting"
)

func (f *File) hasBin() bool { return f.doc.Start != nil && !f.doc.Start.Bin.IsZero() }

// binSetting returns the name of the setting that selects the server's executable.
func (f *File) binSetting() string { return f.Name + "-bin" }

func (f *File) binField() reflect.StructField {
	usage := fmt.Sprintf("executable of the server (default: %s)", f.doc.Start.Bin)
	return reflect.StructField{
		Name: "Bin",
		Type: reflect.TypeFor[cluster.Program](),
		Tag:  reflect.StructTag(fmt.Sprintf("setting:%q usage:%q source:%q", f.binSetting(), usage, "bin")),
	}
}

// chosenBin returns the value of the setting that selects the server's executable, or "".
func (f *File) chosenBin(settings any) string {
	s, _ := setting.Lookup(settings, f.binSetting())
	return s.String()
}

// CheckStart returns a *results.UsageError if the server is not installed, or if an environment
// variable that the key start refers to is not set. settings has the type of System.Settings.
func (f *File) CheckStart(settings any) error {
	for _, text := range f.doc.Start.texts() {
		for _, name := range placeholder.NamesForShell(text.Value) {
			if _, isSet := os.LookupEnv(name); !isSet && placeholder.IsVariable(name) {
				return f.usageError(f.locate(text, placeholder.Of(name)).Errorf("the environment variable %s is not set; "+
					"set it, or write $%[1]s for a variable of the shell", name))
			}
		}
	}
	_, err := f.findBin(settings)
	return err
}

// findBin returns the absolute path of the server, or "" if the file names none. It prefers the
// setting. A bin with a slash is relative to the file; any other is looked for on PATH and then next
// to this program.
func (f *File) findBin(settings any) (string, error) {
	if !f.hasBin() {
		return "", nil
	}
	if chosen := f.chosenBin(settings); chosen != "" {
		return filepath.Abs(chosen)
	}

	name := f.doc.Start.Bin.Value
	self, _ := os.Executable() // if this fails, PATH is still searched
	candidates := []string{name, filepath.Join(filepath.Dir(self), name)}
	problem := "was not found on PATH or next to this program"
	if strings.Contains(name, "/") {
		if !filepath.IsAbs(name) {
			name = filepath.Join(f.dir(), name)
		}
		candidates = []string{name}
		problem = "is not an executable file"
	}
	for _, candidate := range candidates {
		if path, err := exec.LookPath(candidate); err == nil {
			return filepath.Abs(path)
		}
	}
	return "", results.Usagef("%s %s: install it, give its path with --set %s=FILE, "+
		"or measure a running cluster with --endpoints", name, problem, f.binSetting())
}

// chooseBin sets d.bin and returns the server's version. A build that the user chose is probably
// compared with another, so it runs from a fresh copy; see subprocess.CopyProgram.
func (d *deployment) chooseBin(ctx context.Context) (version string, err error) {
	if d.bin, err = d.file.findBin(d.Settings); err != nil {
		return "", err
	}
	version = d.readVersion(ctx)
	if d.file.chosenBin(d.Settings) != "" && isRelocatable(d.bin) {
		d.bin, err = subprocess.CopyProgram(d.bin, d.Dir)
	}
	return version, err
}

// isRelocatable reports whether a copy of an executable works in another directory. A script, or a
// program with a search path for its libraries, may look for files next to itself.
func isRelocatable(path string) bool {
	program, err := elf.Open(path)
	if err != nil {
		return false
	}
	defer program.Close() //nolint:errcheck // nothing was written

	// These fail only for a program that could not be started anyway.
	rpath, _ := program.DynString(elf.DT_RPATH)
	runpath, _ := program.DynString(elf.DT_RUNPATH)
	return len(rpath)+len(runpath) == 0
}

var versionPattern = regexp.MustCompile(`\d+(\.\d+)+(-[\w.]+)?`)

// readVersion returns the first version number that the script start.version prints, or "".
func (d *deployment) readVersion(ctx context.Context) string {
	if d.config.Version.IsZero() {
		return ""
	}
	if version, ok := d.file.versions.Load(d.bin); ok {
		return version.(string)
	}
	output, err := d.nodes[0].run(ctx, d.config.Version)
	if err != nil {
		return "" // if the server is broken, starting it gives the better error
	}
	version := versionPattern.FindString(output)
	d.file.versions.Store(d.bin, version)
	return version
}
