// Command dist builds the release archives and their checksums. `make dist` runs it in the root of
// the repository.
//
//	go run ./scripts/dist [-ldflags FLAGS] [-time SECONDS] OS/ARCH...
//
// An archive holds the programs, the licenses of their dependencies, and every file that Git tracks,
// as it is in the working tree. The archives are reproducible: a clean checkout of the same commit
// gives the same bytes with the same Go version and Go environment.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"raftlab/internal/process"
)

const outputDir = "dist"

var (
	programs = []string{"./cmd/raftkv", "./cmd/raftbench"}

	licenseName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([.-].*)?$`)
)

// contents maps the names in an archive to the files that provide them.
type contents map[string]string

func main() {
	log.SetFlags(0)
	ldflags := flag.String("ldflags", "", "flags for the linker")
	seconds := flag.Int64("time", 0, "modification time of all files, in seconds since 1970")
	flag.Parse()
	if err := run(context.Background(), flag.Args(), *ldflags, time.Unix(*seconds, 0)); err != nil {
		log.Fatal("dist: ", err)
	}
}

func run(ctx context.Context, platforms []string, ldflags string, modTime time.Time) error {
	if len(platforms) == 0 {
		return errors.New("no platform is given; name at least one, such as linux/amd64")
	}
	// Archives of an earlier run would be missing from the checksums.
	if err := os.RemoveAll(outputDir); err != nil {
		return err
	}
	if err := os.Mkdir(outputDir, 0o755); err != nil { //nolint:gosec // it is meant to be published
		return err
	}

	var checksums bytes.Buffer
	for _, platform := range platforms {
		goos, goarch, ok := strings.Cut(platform, "/")
		if !ok {
			return fmt.Errorf("platform %q does not have the form OS/ARCH, as linux/amd64 does", platform)
		}
		files := contents{}
		env := []string{"CGO_ENABLED=0", "GOOS=" + goos, "GOARCH=" + goarch}
		if err := files.addPrograms(ctx, env, ldflags, filepath.Join("bin", goos+"-"+goarch)); err != nil {
			return err
		}
		if err := errors.Join(files.addRepository(ctx), files.addLicenses(ctx, env)); err != nil {
			return err
		}

		name := fmt.Sprintf("raftlab-%s-%s-%s", process.Version, goos, goarch)
		archive, err := files.archive(name, modTime)
		if err != nil {
			return err
		}
		if err := writeOutput(name+".tar.gz", archive); err != nil {
			return err
		}
		fmt.Fprintf(&checksums, "%x  %s.tar.gz\n", sha256.Sum256(archive), name)
	}
	return writeOutput("SHA256SUMS", checksums.Bytes())
}

func writeOutput(name string, data []byte) error {
	file := filepath.Join(outputDir, name)
	fmt.Println("Writing", file)
	return os.WriteFile(file, data, 0o644) //nolint:gosec // it is meant to be published
}

// goCommand runs the go command with additional environment variables and returns its output.
func goCommand(ctx context.Context, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...) //nolint:gosec // the arguments come from the Makefile
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s with %s: %w", args[0], strings.Join(env, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}

// addPrograms builds the programs into dir. In the archive they are in bin, as in the README.
func (c contents) addPrograms(ctx context.Context, env []string, ldflags, dir string) error {
	for _, program := range programs {
		c[path.Join("bin", path.Base(program))] = filepath.Join(dir, path.Base(program))
	}
	args := []string{"build", "-trimpath", "-buildvcs=false", "-ldflags", ldflags, "-o", dir + "/"}
	_, err := goCommand(ctx, env, append(args, programs...)...)
	return err
}

// addRepository adds the files that Git tracks. The documentation links to source files, and its
// commands name experiment files, Go packages and make targets, so a selection would break some of
// them. All files together are small next to the programs.
func (c contents) addRepository(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "git", "ls-files", "-z")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("git ls-files: %w; build the archives in a clone of the repository", err)
	}
	for name := range strings.SplitSeq(string(out), "\x00") {
		if name != "" {
			c[name] = filepath.FromSlash(name)
		}
	}
	return nil
}

// addLicenses adds the license texts of Go and of every module that is linked into the programs.
func (c contents) addLicenses(ctx context.Context, env []string) error {
	const format = `{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}`
	modules, err := goCommand(ctx, env, append([]string{"list", "-deps", "-f", format}, programs...)...)
	if err != nil {
		return err
	}
	dirs := map[string]string{} // by module path
	for line := range strings.SplitSeq(modules, "\n") {
		if module, dir, ok := strings.Cut(line, " "); ok {
			dirs[module] = dir
		}
	}
	// Some distributions remove the license from GOROOT. The golang.org/x modules have the same one.
	dirs["go"] = dirs["golang.org/x/sys"]

	for module, dir := range dirs {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return fmt.Errorf("reading the license of %s: %w", module, err)
		}
		entries = slices.DeleteFunc(entries, func(entry fs.DirEntry) bool {
			return entry.IsDir() || !licenseName.MatchString(entry.Name()) || path.Ext(entry.Name()) == ".go"
		})
		if len(entries) == 0 {
			return fmt.Errorf("module %s has no license file in %s", module, dir)
		}
		for _, entry := range entries {
			c[path.Join("licenses", module, entry.Name())] = filepath.Join(dir, entry.Name())
		}
	}
	return nil
}

// archive returns a gzipped tar file that holds the contents in the directory root. It records no
// owner, and of each file's mode only whether the file is executable.
func (c contents) archive(root string, modTime time.Time) ([]byte, error) {
	var buffer bytes.Buffer
	compressor := gzip.NewWriter(&buffer)
	w := tar.NewWriter(compressor)
	for _, name := range slices.Sorted(maps.Keys(c)) {
		info, err := os.Stat(c[name])
		if err != nil {
			return nil, err
		}
		data, err := os.ReadFile(c[name])
		if err != nil {
			return nil, err
		}
		header := &tar.Header{Name: path.Join(root, name), Mode: 0o644, Size: int64(len(data)), ModTime: modTime}
		if info.Mode()&0o100 != 0 {
			header.Mode = 0o755
		}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(data); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(w.Close(), compressor.Close()); err != nil {
		return nil, err
	}
	return buffer.Bytes(), nil
}
