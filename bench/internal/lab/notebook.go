package lab

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/subprocess"
	"raftlab/kv/setting"
)

// notebook writes the conditions of the measurements into the record of the run.
type notebook struct{ run *results.Run }

func (n notebook) warn(warnings ...warning.Warning) { n.run.Warnings.Add(warnings...) }

// describeServers records what a trial's servers have turned out to be, and corrects its variant
// where they differ from it.
func (n notebook) describeServers(v *experiment.Variant, bed *testbed.Testbed) {
	if processes := len(bed.Servers.Processes); processes > 0 { // a store without replication starts only one
		v.Config[param.Nodes.Name] = strconv.Itoa(processes)
	}
	v.Settings.Cluster.Nodes = len(bed.Nodes.Nodes())

	for _, note := range bed.Nodes.Notes() {
		n.warn(warning.TargetNote.New("note", note))
	}
	hasProcess := func(node *cluster.Node) bool { return node.PID != 0 }
	if slices.ContainsFunc(bed.Nodes.Nodes(), hasProcess) {
		n.recordEnvironment(v)
	}
	n.recordVersion(v.Settings.Target, bed.Servers.Version)
}

// recordDefaults corrects the settings of a variant that were left to the build that server-bin selects,
// whose defaults may differ from those of this program.
func (n notebook) recordDefaults(ctx context.Context, v *experiment.Variant, bed *testbed.Testbed) error {
	if v.Settings.Cluster.ServerBin == "" || !v.Settings.StartsServer() {
		return nil
	}
	status, err := bed.Nodes.Status(ctx, bed.Nodes.Node(cluster.FirstLeader))
	if err != nil {
		return fmt.Errorf("read the settings of server-bin=%s: %w", v.Settings.Cluster.ServerBin, err)
	}
	for name, value := range status.GetConfig() {
		_, isRecorded := v.Config[name]
		isSet := slices.Contains(v.Settings.Cluster.Explicit, setting.KeyFor(v.Config, name, cluster.FirstLeader))
		if isRecorded && !isSet && name != "memory-limit" { // the lab gives each trial its own limit
			v.Config[name] = value
		}
	}
	return nil
}

// recordEnvironment records the environment variables that can affect a variant's server processes.
// It warns if the shell has others that the user probably intended for the servers.
func (n notebook) recordEnvironment(v *experiment.Variant) {
	n.run.Variant(v.ID).ServerEnv = subprocess.RecordedEnv()
	if withheld := subprocess.WithheldEnv(); len(withheld) > 0 {
		n.warn(warning.EnvWithheld.New("variables", strings.Join(withheld, " "),
			"flags", equivalentFlags(&v.Settings, withheld)))
	}
}

// runtimeSettings holds the settings that take the place of the Go runtime's environment variables.
var runtimeSettings = map[string]string{"GOGC": "gogc", "GOMAXPROCS": "gomaxprocs", "GOMEMLIMIT": "memory-limit"}

// equivalentFlags returns the flags that pass variables of the form NAME=VALUE on to the servers. It
// omits a variable if their target has no such setting, or does not accept the value.
func equivalentFlags(s *experiment.Settings, variables []string) string {
	var flags []string
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		key, ok := runtimeSettings[name]
		if !ok || !s.Uses(key) {
			continue
		}
		changed, err := s.With(experiment.Field{Key: key, Value: value})
		if err != nil {
			continue
		}
		if field, err := changed.Lookup(key); err == nil && field.Validate() == nil {
			flags = append(flags, "--set "+key+"="+field.String())
		}
	}
	return strings.Join(flags, " ")
}

// recordVersion adds the version of a store to the run's list of server versions.
func (n notebook) recordVersion(store, version string) {
	env := &n.run.Environment
	entry := store + " " + version
	if version != "" && !strings.Contains(env.ServerInfo, entry) {
		env.ServerInfo = strings.TrimPrefix(env.ServerInfo+", "+entry, ", ")
	}
}
