package subprocess

import "os"

// inheritedVariables are the only environment variables that servers inherit from this process. Any
// other could point a server at production data (ETCD_WAL_DIR), reroute its traffic (HTTPS_PROXY)
// or change its performance (GOGC) without leaving a trace in the report. GORACE and GOCOVERDIR
// affect only programs that were built with -race or -cover.
var inheritedVariables = []string{"PATH", "HOME", "TMPDIR", "GORACE", "GOCOVERDIR"}

// runtimeVariables tune the Go runtime. They never contain secrets.
var runtimeVariables = []string{"GOGC", "GOMAXPROCS", "GOMEMLIMIT", "GODEBUG"}

// MinimalEnv returns the variables that servers inherit, as NAME=VALUE. The result is never nil,
// because exec.Cmd would then pass on the whole environment.
func MinimalEnv() []string { return lookupEnv(inheritedVariables) }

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
