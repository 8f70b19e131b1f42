package experiment

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// commonSettings are the settings of the cluster, the nodes and the clients that apply to every store.
var commonSettings = []string{param.Nodes.Name, param.Storage.Name, param.Topology.Name, param.Conns.Name}

// hardwareSettings are the settings that apply to every store with [driver.Support.Hardware].
var hardwareSettings = append(slices.Clone(param.Hardware), param.TCPBuffer.Name)

// targetSettingsOfCluster are those settings of the cluster that, like all of the nodes and the clients, only some
// targets have.
var targetSettingsOfCluster = []string{param.TLS.Name, param.ServerBin.Name, param.ClientDelay.Name}

// appliesTo reports whether a target has one of the settings of raftkv's cluster, nodes or clients. It does not if
// it only declares one of the same name.
func appliesTo(supports driver.Support, name string) bool {
	return supports.RaftkvSettings || slices.Contains(commonSettings, name) ||
		supports.Hardware && slices.Contains(hardwareSettings, name)
}

// nodeConfigFor returns cfg with the default of each setting that does not apply to a target. Such a setting may be
// meant for raftkv in the same run, or share its name with one of the target's own.
func nodeConfigFor(d *driver.Driver, cfg node.Config) node.Config {
	if d == nil || d.Supports.RaftkvSettings {
		return cfg
	}
	applicable := node.DefaultConfig()
	for _, field := range setting.List(&cfg) {
		if appliesTo(d.Supports, field.Name) {
			_ = applicable.Set(field.Name, field.String()) // every setting can parse what it prints
		}
	}
	return applicable
}

// defaultTopology returns multi-process, unless a target lacks it and all of them can be simulated.
func (e *Experiment) defaultTopology() string {
	allRunIn := func(topology string) bool {
		return xslices.All(e.requestedValues(), func(values map[string]string) bool {
			d := e.targets.Lookup(values[param.Target.Name]) // nil for the default target, which runs anywhere
			return d == nil || slices.Contains(d.Supports.Topologies, topology)
		})
	}
	if !allRunIn(cluster.MultiProcess) && allRunIn(cluster.Simulated) {
		return cluster.Simulated
	}
	return cluster.MultiProcess
}

// NewRegistry returns a registry with raftkv, to which other stores can be added.
func NewRegistry() *driver.Registry {
	// These settings describe the run, so that no store can declare them.
	var reserved []string
	var s Settings
	for _, field := range slices.Concat(setting.List(&s), setting.List(&s.Load)) {
		reserved = append(reserved, field.Name)
	}
	reserved = slices.Concat(reserved, commonSettings, hardwareSettings, conditionSettings)
	return driver.NewRegistry(reserved, builtin.Raftkv())
}

// withTargets fills in the allowed values and the help text of the target setting. It returns other
// settings unchanged.
func withTargets(field setting.Setting, targets *driver.Registry) setting.Setting {
	if field.Name != param.Target.Name {
		return field
	}
	var descriptions []string
	for _, d := range targets.All() {
		field.Values = append(field.Values, d.Name)
		descriptions = append(descriptions, d.Name+": "+d.Usage)
	}
	field.Usage += ". " + strings.Join(descriptions, "; ") +
		`. Use "show NAME --fields" to list the settings of another store, whose default topology is simulated ` +
		"if it has no processes"
	return field
}

// ownSettings holds the values of the settings that targets declare themselves. Its copies share
// their memory, so its methods replace what they change.
type ownSettings struct {
	// byTarget has a pointer to a struct of the type of Driver.Settings for each target that has one.
	byTarget map[string]any
	// targets has the keys of byTarget in alphabetical order.
	targets []string
	// rejections records the values that only some of the targets with a setting have accepted.
	rejections []rejection
}

// rejection is the error with which one of several targets has rejected a value of a setting.
type rejection struct {
	key   string
	owner string // the target that declares the setting, or "" for the fields of Settings
	err   error
}

func defaultOwnSettings(targets *driver.Registry) ownSettings {
	own := ownSettings{byTarget: map[string]any{}}
	for _, d := range targets.All() {
		if d.Settings != nil && targets.InUse(d) {
			own.byTarget[d.Name] = copyOf(d.Settings) // a caller of Lookup may set a field
		}
	}
	own.targets = slices.Sorted(maps.Keys(own.byTarget))
	return own
}

// targetsWith returns the sorted names of the targets that declare a setting.
func (o *ownSettings) targetsWith(key string) []string {
	var names []string
	for _, name := range o.targets {
		if _, ok := setting.Lookup(o.byTarget[name], key); ok {
			names = append(names, name)
		}
	}
	return names
}

// unshare returns a target's struct after replacing it with a private copy, so that modifying it
// does not affect other variants.
func (o *ownSettings) unshare(target string) any {
	o.byTarget = maps.Clone(o.byTarget)
	o.byTarget[target] = copyOf(o.byTarget[target])
	return o.byTarget[target]
}

// copyOf returns a pointer to a shallow copy of the struct that config points to.
func copyOf(config any) any {
	original := reflect.ValueOf(config).Elem()
	private := reflect.New(original.Type())
	private.Elem().Set(original)
	return private.Interface()
}

// setRejections replaces the rejections of one setting.
func (o *ownSettings) setRejections(key string, rejections []rejection) {
	hasKey := func(r rejection) bool { return r.key == key }
	o.rejections = append(slices.DeleteFunc(slices.Clone(o.rejections), hasKey), rejections...)
}

// agreeOn reports whether all targets with a setting have accepted its value, and print it as text.
func (o *ownSettings) agreeOn(key, text string) bool {
	differs := func(target string) bool {
		field, _ := setting.Lookup(o.byTarget[target], key)
		return field.String() != text
	}
	return len(o.rejections) == 0 && !slices.ContainsFunc(o.targetsWith(key), differs)
}
