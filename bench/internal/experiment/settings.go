package experiment

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// Settings holds all settings of a variant. Most settings are declared by the package that acts on
// them. Those declared here concern several packages, or the run as a whole.
type Settings struct {
	// Target is the name of the system under test.
	Target string `setting:"target" usage:"system under test. raftkv: a raftkv cluster; direct: nodes that the load generator calls in process, without gRPC; echo: a gRPC echo server; tcp: servers that transfer the values over plain TCP and store nothing"`
	// Workload is results.NoWorkload, the name of a YCSB workload, or the path of a property file. It
	// takes effect in Expand, which assigns the settings that it stands for.
	Workload string `setting:"workload" usage:"YCSB workload that sets the operations, keys and values: ycsb-a to ycsb-f, the path of a YCSB property file, or none"`
	// Op is the type of operation that clients perform.
	Op string `setting:"op" values:"put,get,scan,insert,rmw,mixed" usage:"operation that clients perform. insert: a put of a new key; rmw: a read-modify-write, which is a get followed by a put of the same key; mixed: a mix in the proportions of read-ratio, scan-ratio, insert-ratio and rmw-ratio"`
	// ValueSize is the size of each value, or the distribution of the sizes over the keys.
	ValueSize load.SizeMix `setting:"value-size" usage:"size of each value: a fixed size, a range such as 100-4KiB, or a weighted mix such as 100:9+4KiB:1; if large-value-size is set, this is the size of the small values"`
	// LargeValueSize is the size of the large values in a mix of sizes, or 0 if there is no mix.
	LargeValueSize setting.Size `setting:"large-value-size" max:"1GiB" usage:"size of the large values in a mix of small and large values; the latencies of the two sizes are reported separately (0: no large values)"`
	// LargeValueRatio is the fraction of operations that write or read a large value.
	LargeValueRatio float64 `setting:"large-value-ratio" needs:"large-value-size" max:"1" usage:"fraction of operations that write or read a large value, from 0 to 1"`
	// Events lists the faults to inject during each trial.
	Events Plan `setting:"events" usage:"faults to inject during each trial, such as \"kill leader at 1s; restart killed at 2s\""`

	// Load configures the load generator.
	Load load.Config
	// Client configures the clients of the built-in targets.
	Client driver.Options
	// Cluster configures the cluster. Its Node field is not used.
	Cluster cluster.Config
	// Node configures each raftkv node.
	Node node.Config

	// loadTime is how long the load runs in a trial, which determines how many keys it inserts.
	loadTime time.Duration
	// targets holds the drivers from which Target selects.
	targets *driver.Registry
	// systems holds the settings struct of each registered system, by name. Copies of a Settings
	// value share the map and the structs, so Set copies them before it writes.
	systems map[string]any
	// rejections records the values that only some of the targets with a setting have accepted.
	rejections []rejection
}

// rejection is the error with which one of several targets has rejected a value of a setting.
type rejection struct {
	key    string
	system string // empty for the built-in targets
	err    error
}

// DefaultSettings returns the settings of an experiment that sets nothing. They include the
// settings of all targets that are in the registry at the time of the call.
func DefaultSettings(targets *driver.Registry) Settings {
	s := Settings{
		Target:          results.TargetRaftkv,
		Workload:        results.NoWorkload,
		Op:              "put",
		ValueSize:       load.FixedSize(256),
		LargeValueRatio: 0.01,
		Load: load.Config{
			Clients:         16,
			Arrivals:        load.Random,
			ReadRatio:       0.5,
			Keys:            10000,
			KeyDistribution: load.Uniform,
			KeySize:         load.DefaultKeySize,
			KeyOrder:        load.Ordered,

			ScanLength:             load.ScanLength{Min: 1, Max: 100},
			ScanLengthDistribution: load.Uniform,
		},
		Client:  driver.Options{Calls: results.CallsUnaryRaw, Read: "linearizable"},
		Cluster: cluster.Config{Topology: cluster.InProcess, Nodes: 3, TLS: cluster.TLSOff},
		Node:    node.DefaultConfig(),
		targets: targets,
		systems: map[string]any{},
	}
	for _, d := range targets.All() {
		if d.Settings != nil {
			s.systems[d.Name] = d.Settings
		}
	}
	return s
}

// structs returns pointers to all structs that declare settings. If several declare the same name,
// the first one takes precedence, which is why the target's own struct precedes raftkv's.
func (s *Settings) structs() []any {
	structs := []any{s, &s.Load}
	if own := s.SystemSettings(); own != nil {
		structs = append(structs, own)
	}
	structs = append(structs, &s.Client, &s.Cluster, &s.Node)
	for _, name := range slices.Sorted(maps.Keys(s.systems)) {
		structs = append(structs, s.systems[name])
	}
	return structs
}

// All returns every setting that an experiment can use, bound to the fields of s.
func (s *Settings) All() []setting.Setting {
	var all []setting.Setting
	seen := map[string]bool{}
	for _, config := range s.structs() {
		for _, field := range setting.List(config) {
			if field.IsIdentity || seen[field.Name] {
				continue
			}
			seen[field.Name] = true
			if systems := s.systemsWith(field.Name); len(systems) > 0 && config != any(&s.Node) {
				field.Usage = strings.Join(systems, ", ") + ": " + field.Usage
			}
			all = append(all, s.withTargets(field))
		}
	}
	return all
}

// lookup returns the setting with the given name, and whether an experiment can use it.
func (s *Settings) lookup(key string) (setting.Setting, bool) {
	for _, config := range s.structs() {
		if field, ok := setting.Lookup(config, key); ok {
			return s.withTargets(field), !field.IsIdentity
		}
	}
	return setting.Setting{}, false
}

// Set parses a value and assigns it to the named setting. It does so for every system that has the
// setting, because the target may be chosen later. For the same reason it fails only if all of them
// reject the value; see rejectedValue.
func (s *Settings) Set(key, value string) error {
	if _, ok := s.lookup(key); !ok {
		return s.unknownSettingError(key)
	}
	var rejections []rejection
	accepted := false
	assign := func(system string, config any) {
		field, ok := setting.Lookup(config, key)
		if !ok {
			return
		}
		previous := field.String()
		if err := s.setField(s.withTargets(field), value); err != nil {
			rejections = append(rejections, rejection{key: key, system: system, err: err})
			_ = field.Set(previous) // every setting can parse what it prints
			return
		}
		accepted = true
	}
	for _, name := range s.systemsWith(key) {
		s.unshareSystem(name)
		assign(name, s.systems[name])
	}
	for _, config := range []any{s, &s.Load, &s.Client, &s.Cluster, &s.Node} {
		assign("", config)
	}
	if !accepted {
		return rejections[0].err
	}

	hasKey := func(r rejection) bool { return r.key == key }
	s.rejections = append(slices.DeleteFunc(slices.Clone(s.rejections), hasKey), rejections...)
	return nil
}

// rejectedValue returns the error with which the target has rejected a value that another target
// with a setting of the same name has accepted, or nil.
func (s *Settings) rejectedValue() error {
	for _, r := range s.rejections {
		isOwn := r.system == s.Target || r.system == "" && !s.isOtherSystem()
		if isOwn && s.uses(r.key) {
			return r.err
		}
	}
	return nil
}

// hasOneForm reports whether all targets with a setting have accepted its value and print it alike.
func (s *Settings) hasOneForm(key string) bool {
	differs := func(name string) bool {
		field, _ := setting.Lookup(s.systems[name], key)
		return field.String() != s.Get(key)
	}
	return len(s.rejections) == 0 && !slices.ContainsFunc(s.systemsWith(key), differs)
}

// setField assigns a value to one field and validates it.
func (s *Settings) setField(field setting.Setting, value string) error {
	if field.AllowsAuto && value == "auto" {
		value = "0"
	}
	err := field.Set(value)

	// A node's settings are validated together, after the unset ones have been derived.
	if _, isNodeSetting := setting.Lookup(&s.Node, field.Name); err == nil && !isNodeSetting {
		err = field.Validate()
	}
	if err == nil {
		return nil
	}

	hint := didYouMean(value, field.Values)
	if field.Name == "target" {
		hint += "; it may also be the path of a target file, as docs/stores.md explains"
	}
	return fmt.Errorf("%w%s", err, hint)
}

// apply calls Set for each field. Errors are of type *results.UsageError.
func (s *Settings) apply(fields Fields) error {
	for _, f := range fields {
		if err := s.Set(f.Key, f.Value); err != nil {
			return &results.UsageError{Err: err}
		}
	}
	return nil
}

// Get returns the value of a setting in the format that Set accepts, or "" if there is no such
// setting.
func (s *Settings) Get(key string) string {
	if field, ok := s.lookup(key); ok {
		return field.String()
	}
	return ""
}

// Map returns the values of all settings by name.
func (s *Settings) Map() map[string]string {
	values := make(map[string]string)
	for _, field := range s.All() {
		values[field.Name] = field.String()
	}
	return values
}

// canonical validates the value of a setting and returns it in canonical form. For example, 1024KiB
// becomes 1MiB, and the path of a target file becomes the name of its target.
func canonical(targets *driver.Registry, key, value string) (string, error) {
	if key == "target" {
		value = targets.NameOf(value)
	}
	s := DefaultSettings(targets)
	if err := s.Set(key, value); err != nil {
		return "", err
	}
	switch {
	case value == "auto", !s.hasOneForm(key):
		return value, nil
	case (key == results.ServerBinKey || key == "workload") && value == "":
		return "", errors.New(key + " must not be empty")
	case key == results.ServerBinKey:
		return filepath.Clean(value), nil
	case key == "rate" && s.Load.Rate == 0:
		return "", fmt.Errorf("rate=%s would send nothing; use a positive rate, or rate=auto for a closed loop", value)
	}
	return s.Get(key), nil
}

// effective returns a copy of s in which unset values have been derived from the others.
func (s Settings) effective() Settings {
	s.Node = s.Node.Effective()
	if d := s.Driver(); d.Consistency != nil {
		s.Client.Read = d.Consistency(s.SystemSettings())
	}

	minConns := 1
	switch {
	case s.Target == results.TargetEcho && s.Client.Conns == 0:
		minConns = driver.EchoConns(s.Load.Clients)
	case s.uses("conns") && !s.callsRaftkv(results.CallsBatched):
		minConns = driver.MinConns(s.Load.Clients)
	}
	maxConns := max(s.Load.Clients, 1)
	s.Client.Conns = min(max(s.Client.Conns, minConns), maxConns)
	return s
}

// normalized is like effective, but first resets the settings that have no effect to their
// defaults. Variants that behave identically therefore have identical normalized settings.
func (s Settings) normalized() Settings {
	result := s
	defaults := DefaultSettings(s.targets)
	for _, field := range s.All() {
		if s.uses(field.Name) {
			continue
		}
		if err := result.Set(field.Name, defaults.Get(field.Name)); err != nil {
			// Every setting can parse what it prints.
			panic(fmt.Sprintf("setting %s rejects its own default: %v", field.Name, err))
		}
	}
	return result.effective()
}

// InProcess reports whether the nodes run inside this process.
func (s *Settings) InProcess() bool { return s.Cluster.Topology == cluster.InProcess }

// StartsServer reports whether the variant starts raftkv binaries.
func (s *Settings) StartsServer() bool { return s.uses(results.ServerBinKey) }

// isExternal reports whether the servers were started by someone other than raftbench.
func (s *Settings) isExternal() bool { return s.Cluster.Topology == cluster.External }

// isOtherSystem reports whether the target is a registered system rather than a built-in one.
func (s *Settings) isOtherSystem() bool { return !s.Driver().ReadyOnStart }

// isStateless reports whether the target is one of the built-in ones that store nothing.
func (s *Settings) isStateless() bool {
	return s.Target == results.TargetEcho || s.Target == results.TargetTCP
}

// startsNodes reports whether raftbench starts raftkv nodes, in any topology.
func (s *Settings) startsNodes() bool {
	return !s.isExternal() && (s.Target == results.TargetRaftkv || s.Target == results.TargetDirect)
}

// callsRaftkv reports whether the target is raftkv and the calls setting is one of modes.
func (s *Settings) callsRaftkv(modes ...string) bool {
	return s.Target == results.TargetRaftkv && slices.Contains(modes, s.Client.Calls)
}

// FormatNumber formats a number without an exponent, as the value of a setting.
func FormatNumber(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }
