package experiment

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/kv/node"
	"raftlab/kv/setting"
	"raftlab/transport"
)

// Settings are all settings of a variant. A field with a setting tag belongs to the struct that
// acts on it. The fields here concern several structs, or the run.
type Settings struct {
	Target    string       `setting:"target" usage:"the system that is measured. raftkv: a cluster; direct: its nodes without gRPC to clients; echo: a bare gRPC server"`
	Op        string       `setting:"op" values:"put,get,mixed" usage:"what clients do; read-ratio divides mixed"`
	ValueSize setting.Size `setting:"value-size" max:"1GiB" usage:"bytes per value"`
	Events    Plan         `setting:"events" usage:"faults in each window, such as: kill leader at 1s; restart killed at 2s"`

	Load    load.Config
	Client  driver.Options
	Cluster cluster.Config // but for its Node
	Node    node.Config
	// systems has the System.Settings of driver.Systems by name. Set replaces them, since variants
	// share them.
	systems map[string]any
}

// DefaultSettings returns the settings of an empty experiment.
func DefaultSettings() Settings {
	s := Settings{
		Target: results.TargetRaftkv, Op: "put", ValueSize: 256,
		Load:    load.Config{Clients: 16, Arrivals: load.Random, ReadRatio: 0.5, Keys: 10000, KeyDistribution: load.Uniform},
		Client:  driver.Options{Calls: results.CallsUnaryRaw, Read: "linearizable"},
		Cluster: cluster.Config{Topology: cluster.InProcess, Nodes: 3, TLS: cluster.TLSOff},
		Node:    node.DefaultConfig(), systems: map[string]any{},
	}
	for _, system := range driver.Systems {
		if system.Settings != nil {
			s.systems[system.Name] = system.Settings
		}
	}
	return s
}

// parts returns the structs with settings. Where several share a name, the first one counts: that of the target.
func (s *Settings) parts() []any {
	parts := []any{s, &s.Load}
	if own := s.systems[s.Target]; own != nil {
		parts = append(parts, own)
	}
	parts = append(parts, &s.Client, &s.Cluster, &s.Node)
	for _, name := range slices.Sorted(maps.Keys(s.systems)) {
		parts = append(parts, s.systems[name])
	}
	return parts
}

// All returns the settings of an experiment.
func (s *Settings) All() []setting.Setting {
	var all []setting.Setting
	seen := map[string]bool{}
	for _, part := range s.parts() {
		for _, k := range setting.List(part) {
			if owners := s.owners(k.Name); len(owners) > 0 && part != any(&s.Node) {
				k.Usage = strings.Join(owners, ", ") + ": " + k.Usage
			}
			if !k.IsIdentity && !seen[k.Name] {
				seen[k.Name], all = true, append(all, withSystems(k))
			}
		}
	}
	return all
}

// setting returns a setting by its name.
func (s *Settings) setting(key string) (setting.Setting, bool) {
	for _, part := range s.parts() {
		if k, ok := setting.Lookup(part, key); ok {
			return withSystems(k), !k.IsIdentity
		}
	}
	return setting.Setting{}, false
}

// Set parses a value into the named field, of each system that has it: the target may be set later.
func (s *Settings) Set(key, value string) error {
	for _, name := range s.owners(key) {
		shared := reflect.ValueOf(s.systems[name]).Elem()
		own := reflect.New(shared.Type())
		own.Elem().Set(shared)
		s.systems = maps.Clone(s.systems)
		s.systems[name] = own.Interface()
	}
	if _, ok := s.setting(key); !ok {
		return fmt.Errorf("unknown setting %q; the command show --fields lists all", key)
	}
	for _, part := range s.parts() {
		if k, ok := setting.Lookup(part, key); ok {
			if err := s.set(withSystems(k), value); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Settings) set(k setting.Setting, value string) error {
	err := k.Set(value)
	if k.AllowsAuto && value == "auto" {
		err = k.Set("0")
	}
	// A node checks its own settings together, once the unset ones are derived.
	if _, ofNode := setting.Lookup(&s.Node, k.Name); err == nil && !ofNode {
		err = k.Validate()
	}
	if err != nil && k.Name == "target" {
		err = fmt.Errorf("%w; docs/targets.md says how to add a service", err)
	}
	return err
}

// Get returns the named field's value as Set reads it; "" for no such field.
func (s *Settings) Get(key string) string {
	if k, ok := s.setting(key); ok {
		return k.String()
	}
	return ""
}

// Map returns all fields' values by name.
func (s *Settings) Map() map[string]string {
	m := make(map[string]string)
	for _, k := range s.All() {
		m[k.Name] = k.String()
	}
	return m
}

// canonical returns a field's value in its standard form: 1024KiB is 1MiB.
func canonical(key, value string) (string, error) {
	s := DefaultSettings()
	if err := s.Set(key, value); err != nil {
		return "", err
	}
	if value == "auto" {
		return value, nil
	}
	if key == results.ServerBinKey {
		if value == "" {
			return "", errors.New("server-bin names no program")
		}
		return filepath.Clean(value), nil
	}
	if key == "rate" && s.Load.Rate == 0 {
		return "", fmt.Errorf("rate %s sends nothing; it must be greater than 0, or auto for a closed loop", value)
	}
	return s.Get(key), nil
}

// calls reports whether clients call raftkv in one of these ways.
func (s *Settings) calls(ways ...string) bool {
	return s.Target == results.TargetRaftkv && slices.Contains(ways, s.Client.Calls)
}

// effective derives unset values from others.
func (s Settings) effective() Settings {
	s.Node = s.Node.Effective()
	if system := driver.LookupSystem(s.Target); system != nil && system.Consistency != nil {
		s.Client.Read = system.Consistency(s.SystemSettings())
	}
	least := 1
	switch {
	case s.Target == results.TargetEcho && s.Client.Conns == 0:
		least = driver.EchoConns(s.Load.Clients)
	case s.uses("conns") && !s.calls(results.CallsBatched):
		least = driver.MinConns(s.Load.Clients)
	}
	s.Client.Conns = min(max(s.Client.Conns, least), max(s.Load.Clients, 1))
	return s
}

// uses reports whether a setting has an effect beside these, before unset ones are derived. Without
// effect it neither names nor tells apart variants.
func (s *Settings) uses(key string) bool { return s.unmetRequirement(key) == "" }

// unmetRequirement returns a setting's missing condition, such as storage wal; empty if it has an effect.
func (s *Settings) unmetRequirement(key string) string {
	owners := s.owners(key)
	if slices.Contains(owners, s.Target) {
		own, _ := setting.Lookup(s.SystemSettings(), key)
		if own.Source != "" && s.Cluster.Topology == cluster.External {
			return ownServers
		}
		return own.UnmetRequirement(s.setting)
	}
	_, ofNode := setting.Lookup(&s.Node, key)
	_, ofClient := setting.Lookup(&s.Client, key)
	switch system := driver.LookupSystem(s.Target); {
	case system != nil && system.SupportsConns && key == "conns":
		return ""
	case system != nil && (ofNode && key != "storage" || ofClient || key == "tls" || key == results.ServerBinKey):
		return ofRaftkv
	case len(owners) > 0 && !ofNode && !ofClient:
		return "target " + strings.Join(owners, " or ")
	}
	met, what := !ofNode || s.startsNodes(), ownNodes
	for _, n := range s.requirements() {
		if slices.Contains(strings.Fields(n.settings), key) {
			met, what = n.met, n.what
		}
	}
	switch {
	case met:
		k, _ := s.setting(key)
		return k.UnmetRequirement(s.setting)
	case ofNode && driver.LookupSystem(s.Target) != nil:
		return ownServers
	case ofNode && s.Cluster.Topology == cluster.External:
		return ownNodes
	}
	return what
}

// entryOverhead has the bytes around a value in a message between nodes, at most: index and term of Raft's entry, header, tags
// and key of kv's.
const entryOverhead = 116

const (
	ofRaftkv   = "target raftkv"
	ownNodes   = "nodes of raftkv that raftbench starts"
	ownServers = "servers that raftbench starts"
)

// StartsServer reports whether a variant starts a raftkv of its own.
func (s *Settings) StartsServer() bool { return s.uses(results.ServerBinKey) }

// startsNodes reports whether the bench starts nodes of raftkv.
func (s *Settings) startsNodes() bool {
	return s.Cluster.Topology != cluster.External && (s.Target == results.TargetRaftkv || s.Target == results.TargetDirect)
}

// requirement says whether the settings, by name, have an effect, and what they need for it.
type requirement struct {
	settings string
	met      bool
	what     string
}

// requirements returns the conditions of settings beyond those in their tags. Every raftkv reads the other
// settings of nodes, and every variant reads the rest.
func (s *Settings) requirements() []requirement {
	n := &s.Node
	var (
		echo   = s.Target == results.TargetEcho
		direct = s.Target == results.TargetDirect

		begun = s.Cluster.Topology != cluster.External // by the bench
		nodes = s.startsNodes()
		peers = begun && !echo && (s.Cluster.Nodes > 1 || nodes && s.Events.HasAction(ActionJoin))
		// An entry of many commands is as large as a message may be, whoever gets it.
		packed = begun && !echo && n.Packing == node.PackingPacked
		frames = nodes && peers
		framed = frames || nodes && packed
		// Chunking raft derives append-size from chunk-size. Snapshots travel in chunks too.
		chunked = n.Chunking == transport.ChunkingFragment || n.Chunking == transport.ChunkingRaft && n.AppendSize == 0
		// A node that never stops finds all entries in the log.
		behind = nodes && peers && s.Events.HasAction(ActionJoin, ActionRestart, ActionPause, ActionPartition, ActionSlow)
	)
	return []requirement{
		{"nodes", begun && !echo, "a cluster that raftbench starts"},
		{"conns", !direct, "gRPC calls from clients"},
		{"events", !echo, "a target that stores data"},
		{"server-bin", s.Cluster.Topology == cluster.Processes && !echo, "nodes of raftkv in topology processes"},

		{"memory-limit gomaxprocs", begun, ownServers},
		{"max-request-size stream-workers", begun && !direct, "gRPC calls from clients"},
		{"grpc-server", nodes && !direct, "calls from clients to raftkv"},
		{"grpc-window grpc-write-buffer", frames || begun && !direct, "gRPC between nodes or to clients"},
		{"tls", nodes, ownNodes},
		{"append-size", peers || packed, "followers or packing packed"},
		{"inflight-messages", peers, "followers"},
		{"storage", nodes || begun && driver.LookupSystem(s.Target) != nil, ownNodes},
		{"link-delay link-jitter link-bandwidth link-drop link-seed", nodes && peers, "followers"},
		{"transport lanes codec compression peer-fast-path", frames, "gRPC between nodes"},
		{"chunking max-message-size", framed, "gRPC between nodes"},
		{"chunk-size", framed && chunked || behind, "gRPC between nodes, and chunking raft or fragment"},
		{"snapshot-rate", behind, "gRPC between nodes, and events that leave one behind, such as join at 1s"},
		{"scan-pin-time", false, "scans, which the load lacks"},
	}
}

// InProcess reports whether the nodes are part of this process.
func (s *Settings) InProcess() bool {
	return s.Cluster.Topology == cluster.InProcess
}

// infeasibleReason returns the reason if a cluster with these settings can't exist or can't do the work, else
// "".
func (s *Settings) infeasibleReason() string {
	n, topology, system := &s.Node, s.Cluster.Topology, driver.LookupSystem(s.Target)
	switch {
	case s.Target == results.TargetDirect && !s.InProcess():
		return fmt.Sprintf("target direct drives nodes in this process, not topology %s", topology)
	case s.Target == results.TargetEcho && topology == cluster.External:
		return "target echo needs a server of its own, which topology external does not start"
	case system != nil && topology != cluster.Processes && topology != cluster.External:
		return fmt.Sprintf("target %s has processes of its own, or runs at --endpoints: not topology %s", s.Target, topology)
	case system != nil && system.Start == nil && topology != cluster.External:
		return fmt.Sprintf("target %s is not started by this program: start it, and name it with --endpoints", s.Target)
	case s.Target == results.TargetEcho && s.Client.Calls != results.CallsUnaryRaw && s.Client.Calls != results.CallsUnary:
		return fmt.Sprintf("target echo has calls unary-raw and unary, not %s", s.Client.Calls)
	}
	if reason := s.Events.infeasibleReason(s); reason != "" && s.Target != results.TargetEcho {
		return reason
	}
	if s.startsNodes() {
		c := n.Effective()
		c.ID = 1
		if c.Storage == node.StorageWAL {
			c.DataDir = "of its own" // each node is given one
		}
		if err := c.Validate(); err != nil {
			return err.Error()
		}
		entry := uint64(s.ValueSize) + entryOverhead
		limit := transport.MaxEntrySize(n.Chunking, transport.MaxFrameSize(n.Compression, int(n.MaxMessageSize)))
		if s.uses("chunking") && s.Op != "get" && entry > limit {
			return fmt.Sprintf("value-size %s makes an entry larger than chunking %s can carry under max-message-size %s",
				s.ValueSize, n.Chunking, n.MaxMessageSize)
		}
	}
	return ""
}

// FormatNumber formats a number without an exponent.
func FormatNumber(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }
