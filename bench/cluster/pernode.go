package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// This file interprets Config.PerNode.

// FirstLeader is the ID of the node that leads when [Start] has started a cluster.
const FirstLeader = 1

// laterNode stands for the ID of any node that joins later. No key of Config.PerNode names it.
const laterNode = 0

// scopes has the scope of each setting of a node or of its host, by name.
var scopes = func() map[string]setting.Scope {
	byName := map[string]setting.Scope{}
	for _, s := range slices.Concat(setting.List(new(node.Config)), setting.List(new(Config))) {
		byName[s.Name] = s.Scope
	}
	return byName
}()

func isHostSetting(key string) bool { return scopes[setting.NameOf(key)] == setting.ScopeHost }

func isLinkSetting(key string) bool { return scopes[setting.NameOf(key)] == setting.ScopeLink }

// PerNodeSetting returns the setting that a key of [Config.PerNode] refers to, bound to its field of
// cfg and with the key as its name. It returns a *setting.Error if the key is malformed, or if the
// setting cannot differ between nodes. The settings of a host are not fields of cfg, and are bound to a
// new variable.
func PerNodeSetting(cfg *node.Config, key string) (setting.Setting, error) {
	name := setting.NameOf(key)
	field, ok := setting.Lookup(cfg, name)
	if isHostSetting(key) {
		field, ok = setting.Lookup(new(Config), name)
	}
	switch {
	case !ok:
		return field, setting.Errorf(key, "", "cannot name nodes, because %s is not a setting of a raftkv node", name)
	case field.IsIdentity:
		return field, setting.Errorf(key, "", "cannot name nodes, because %s is set up for the cluster as a whole", name)
	case field.Scope == setting.ScopeUniform:
		return field, setting.Errorf(key, "", "cannot name nodes: %s must be the same on all of them, because %s",
			name, field.UniformReason)
	}
	field.Name = key
	_, err := setting.ParseNodes(key)
	return field, err
}

// NodeConfig returns the settings with which a node starts: [Config.Node], and the values of
// [Config.PerNode] that name the node. Those of the links are left to [Config.LinkConfig].
func (c *Config) NodeConfig(id uint64) node.Config {
	cfg := c.Node
	if len(c.PerNode) == 0 {
		return cfg
	}
	for key, value := range c.PerNode {
		if setting.NamesNode(key, id) && !isLinkSetting(key) && !isHostSetting(key) {
			_ = cfg.Set(setting.NameOf(key), value) // ValidatePerNode reports the error
		}
	}

	// A setting such as linger may have an effect only on other nodes, and this one would reject it.
	lookup := func(name string) (setting.Setting, bool) { return setting.Lookup(&cfg, name) }
	for _, field := range setting.List(&cfg) {
		if !field.IsIdentity && field.UnmetRequirement(lookup) != "" {
			unset, _ := setting.Lookup(new(node.DefaultConfig()), field.Name)
			_ = field.Set(unset.String()) // every setting can parse what it prints
		}
	}
	return cfg
}

// CoresOf returns [Config.Cores], or the value of [Config.PerNode] that replaces it for a node.
func (c *Config) CoresOf(id uint64) float64 { return c.forHost(id).Cores }

// ClientDelayOf returns [Config.ClientDelay], or the value of [Config.PerNode] that replaces it for a node.
func (c *Config) ClientDelayOf(id uint64) time.Duration { return c.forHost(id).ClientDelay }

// forHost returns a copy of c with the values that Config.PerNode has for the host of a node.
func (c *Config) forHost(id uint64) *Config {
	host := *c
	for key, value := range c.PerNode {
		if isHostSetting(key) && setting.NamesNode(key, id) {
			field, _ := setting.Lookup(&host, setting.NameOf(key))
			_ = field.Set(value) // ValidatePerNode reports the error
		}
	}
	return &host
}

// HasCPUs reports whether [Config.CoresOf] is positive for any node.
func (c *Config) HasCPUs() bool {
	return c.Cores > 0 || slices.ContainsFunc(c.ids(), func(id uint64) bool { return c.CoresOf(id) > 0 })
}

// explicitFor returns [Config.Explicit], and the names of the settings that [Config.NodeConfig] takes from
// [Config.PerNode].
func (c *Config) explicitFor(id uint64) []string {
	names := slices.Clone(c.Explicit)
	for key := range c.PerNode {
		if setting.NamesNode(key, id) && !isLinkSetting(key) {
			names = append(names, setting.NameOf(key))
		}
	}
	return names
}

// LinkConfig returns [Config.Node] with the link-* settings that apply between two nodes, in either
// direction.
func (c *Config) LinkConfig(a, b uint64) node.Config {
	// Each end has its own value if it has one, and otherwise that of the other end.
	seenFrom := func(near, far uint64) node.Config {
		cfg := c.Node
		for _, id := range []uint64{far, near} {
			for key, value := range c.PerNode {
				if isLinkSetting(key) && setting.NamesNode(key, id) && separates(key, a, b) {
					_ = cfg.Set(setting.NameOf(key), value) // ValidatePerNode reports the error
				}
			}
		}
		return cfg
	}
	return worseLink(seenFrom(a, b), seenFrom(b, a))
}

// separates reports whether a key names exactly one of two nodes.
func separates(key string, a, b uint64) bool {
	return setting.NamesNode(key, a) != setting.NamesNode(key, b)
}

// WorstLink returns [Config.Node] with the worst value that each link-* setting has anywhere.
func (c *Config) WorstLink() node.Config {
	worst := c.Node
	for _, id := range c.ids() {
		worst = worseLink(worst, c.LinkConfig(id, laterNode))
	}
	return worst
}

// worseLink returns a with the worse of both values of each link-* setting.
func worseLink(a, b node.Config) node.Config {
	a.LinkDelay = max(a.LinkDelay, b.LinkDelay)
	a.LinkJitter = max(a.LinkJitter, b.LinkJitter)
	a.LinkLoss = max(a.LinkLoss, b.LinkLoss)
	a.LinkBandwidth = lowerLimit(a.LinkBandwidth, b.LinkBandwidth)
	a.TCPBuffer = lowerLimit(a.TCPBuffer, b.TCPBuffer)
	return a
}

// lowerLimit returns the lower of two limits, of which 0 is none.
func lowerLimit[T setting.Rate | setting.Size](a, b T) T { return cmp.Or(min(a, b), a, b) }

// ConfigsWith returns the settings of each node or link to which a key applies. The key may be the
// name of a setting of [Config.Node], or have the form of those in [Config.PerNode]. If it applies
// nowhere, the only element is Config.Node.
func (c *Config) ConfigsWith(key string) []node.Config {
	var configs []node.Config
	ids := c.ids()
	for i, id := range ids {
		switch {
		case isLinkSetting(key):
			for _, peer := range ids[:i] {
				if !setting.IsPerNode(key) || separates(key, id, peer) {
					configs = append(configs, c.LinkConfig(id, peer))
				}
			}
		case setting.NamesNode(key, id), setting.KeyFor(c.PerNode, setting.NameOf(key), id) == key:
			configs = append(configs, c.NodeConfig(id))
		}
	}
	if configs == nil {
		return []node.Config{c.Node}
	}
	return configs
}

// ids returns the IDs of the initial nodes.
func (c *Config) ids() []uint64 {
	var ids []uint64
	for i := range c.Nodes {
		ids = append(ids, uint64(i)+1)
	}
	return ids
}

// ValidatePerNode checks the keys of [Config.PerNode], and the settings that result for each node and
// each link. Nodes, Topology and Node must be set. The error is or wraps a *setting.Error.
func (c *Config) ValidatePerNode() error {
	keys := setting.SortedKeys(c.PerNode)
	for _, key := range keys {
		if err := c.validateKey(key); err != nil {
			return err
		}
	}
	if len(keys) == 0 {
		return validateNode(c.Node)
	}

	ids := c.ids()
	for i, id := range ids {
		if err := validateNode(c.NodeConfig(id)); err != nil {
			return fmt.Errorf("node %d: %w", id, err)
		}
		for _, peer := range ids[:i] {
			if err := c.LinkConfig(peer, id).ValidateLinks(); err != nil {
				return fmt.Errorf("between nodes %d and %d: %w", peer, id, err)
			}
		}
	}
	for _, id := range ids {
		if err := c.LinkConfig(id, laterNode).ValidateLinks(); err != nil {
			return fmt.Errorf("between node %d and any node that joins: %w", id, err)
		}
	}
	return nil
}

// validateKey checks one key of PerNode.
func (c *Config) validateKey(key string) error {
	field, err := PerNodeSetting(new(node.Config), key)
	if err != nil {
		return err
	}
	value := c.PerNode[key]
	if err := field.Set(value); err != nil {
		return err
	}
	if isHostSetting(key) { // validateNode does not see it
		if err := field.Validate(); err != nil {
			return err
		}
	}

	switch {
	case c.Topology == External:
		return setting.Errorf(key, value, "cannot be applied to a cluster that is already running (topology=external)")
	case c.Topology == Kubernetes && !isLinkSetting(key): // the pods share one command line
		return setting.Errorf(key, value, "is not supported with topology=kubernetes; "+
			"only the link-* settings can differ there")
	case c.Topology != MultiProcess && field.Scope == setting.ScopeProcess:
		return setting.Errorf(key, value, "requires topology=multi-process, because it applies to a whole process")
	}
	return c.ValidateNamedNodes(key)
}

// ValidateNamedNodes is the part of [Config.ValidatePerNode] that checks which nodes a key names. They must
// exist, and no key of the same setting that sorts before it may name them too.
func (c *Config) ValidateNamedNodes(key string) error {
	ids, err := setting.ParseNodes(key)
	if err != nil {
		return err
	}
	name, value := setting.NameOf(key), c.PerNode[key]
	switch last := slices.Max(ids); {
	case last > uint64(c.Nodes):
		return setting.Errorf(key, value, "refers to node %d, but nodes=%d", last, c.Nodes)
	case isLinkSetting(key) && len(ids) == c.Nodes:
		return setting.Errorf(key, value, "applies to the links between these nodes and the rest, "+
			"but nodes=%d leaves no others; for all links, use %s=%s", c.Nodes, name, value)
	}
	for _, other := range slices.Sorted(maps.Keys(c.PerNode)) {
		for _, id := range ids {
			if other < key && setting.NameOf(other) == name && setting.NamesNode(other, id) {
				return setting.Errorf(key, value, "overlaps with %s=%s; name node %d only once", other, c.PerNode[other], id)
			}
		}
	}
	return nil
}

// FitKey returns a key such as link-delay@3+4 without the nodes that the cluster lacks, and whether it still
// applies to any node or link.
func (c *Config) FitKey(key string) (string, bool) {
	var named []string
	for _, id := range c.ids() {
		if setting.NamesNode(key, id) {
			named = append(named, strconv.FormatUint(id, 10))
		}
	}
	leavesNoLink := isLinkSetting(key) && len(named) == c.Nodes
	return setting.NameOf(key) + "@" + strings.Join(named, "+"), len(named) > 0 && !leavesNoLink
}

// validateNode checks that a node would accept its settings.
func validateNode(cfg node.Config) error {
	// The ID and the data directory are placeholders. Each node gets its own when it starts.
	cfg.ID = 1
	if cfg.Storage == node.StorageWAL {
		cfg.DataDir = "placeholder"
	}
	return cfg.Effective().Validate()
}

// ValidateEffect returns a *setting.Error if the other settings leave a key without effect in all of
// [Config.ConfigsWith].
func (c *Config) ValidateEffect(key string) error {
	var err error
	for _, cfg := range c.ConfigsWith(key) {
		if err = cfg.ValidateExplicit(func(name string) bool { return name == setting.NameOf(key) }); err == nil {
			return nil
		}
	}
	if invalid, ok := errors.AsType[*setting.Error](err); ok { // NodeConfig may have reset the value
		values := c.Node.Values()
		maps.Copy(values, c.PerNode)
		invalid.Field = key
		invalid.Value = values[key]
	}
	return err
}
