package subprocess

import (
	"os"
	"path/filepath"
	"strings"
)

// inheritedVariables are the only environment variables that servers inherit from this process. Any
// other could point a server at production data (ETCD_WAL_DIR), reroute its traffic (HTTPS_PROXY)
// or change its performance (GOGC) without leaving a trace in the report. GORACE and GOCOVERDIR
// affect only programs that were built with -race or -cover.
var inheritedVariables = []string{"PATH", "HOME", "TMPDIR", "GORACE", "GOCOVERDIR"}

// recordedVariables are those of inheritedVariables that can affect a measurement. TMPDIR chooses the
// disk for a server's temporary files. The others only describe the user's account.
var recordedVariables = []string{"GORACE", "TMPDIR"}

// runtimeVariables tune the Go runtime. They never contain secrets.
var runtimeVariables = []string{"GOGC", "GOMAXPROCS", "GOMEMLIMIT", "GODEBUG"}

// MinimalEnv returns the variables that servers inherit, as NAME=VALUE. The result is never nil,
// because exec.Cmd would then pass on the whole environment.
func MinimalEnv() []string { return lookupEnv(inheritedVariables) }

// RecordedEnv returns the variables of [MinimalEnv] that can affect a measurement, as NAME=VALUE. It
// is for records that people share, so it applies [AbbreviateHome] to the values.
func RecordedEnv() []string {
	var env []string
	for _, variable := range lookupEnv(recordedVariables) {
		name, value, _ := strings.Cut(variable, "=")
		env = append(env, name+"="+AbbreviateHome(value))
	}
	return env
}

// AbbreviateHome replaces the user's home directory at the start of a path with "~", as a shell does.
func AbbreviateHome(path string) string {
	home, err := os.UserHomeDir()
	if err != nil || home == "/" {
		return path
	}
	relative, err := filepath.Rel(home, path)
	if err != nil || !filepath.IsLocal(relative) {
		return path
	}
	return filepath.Join("~", relative)
}

// WithheldEnv returns the Go runtime variables that are set in this process, as NAME=VALUE. Servers
// do not inherit them, although the user may expect that.
func WithheldEnv() []string { return lookupEnv(runtimeVariables) }

func lookupEnv(names []string) []string {
	env := []string{}
	for _, name := range names {
		if value := os.Getenv(name); value != "" {
			env = append(env, name+"="+value)
		}
	}
	return env
}
