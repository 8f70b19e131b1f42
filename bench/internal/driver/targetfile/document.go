package targetfile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/driver/service"
	"raftlab/internal/cli"
)

// The values of document.Replication.
const (
	synchronous  = "synchronous"
	asynchronous = "asynchronous"
)

// document is the YAML representation of a target file.
type document struct {
	service.Description `yaml:",inline"`

	Name        service.Text `yaml:"name"`
	Usage       service.Text `yaml:"usage"`
	Replication service.Text `yaml:"replication"`
	Start       *startConfig `yaml:"start"`
	Settings    yaml.Node    `yaml:"settings"` // a mapping whose order matters
}

// startConfig says how to start the nodes.
type startConfig struct {
	// Bin is the server: on PATH, next to this program, or relative to the file.
	Bin service.Text `yaml:"bin"`
	// Command is a shell script that runs one node in the foreground. It runs again for a restart.
	Command service.Text `yaml:"command"`
	// Peer is one node's part of ${peers}.
	Peer service.Text `yaml:"peer"`
	// Environment is added to the minimal environment of all commands.
	Environment map[string]service.Text `yaml:"environment"`
	// Files are written to each node's directory before it first starts.
	Files map[string]service.Text `yaml:"files"`
	// Storage says how the setting storage configures the server.
	Storage storageConfig `yaml:"storage"`
	// Setup runs once, when all nodes are listening.
	Setup []setupStep `yaml:"setup"`
	// Join says how to add a node to the running cluster. It is nil if that is impossible.
	Join *joinConfig `yaml:"join"`
	// Version is a shell script that prints the server's version.
	Version service.Text `yaml:"version"`
	// FlagCheck finds the flags that this version of the server lacks.
	FlagCheck flagCheck `yaml:"flag-check"`
	// Pprof is the port at which a node serves net/http/pprof.
	Pprof service.Text `yaml:"pprof"`

	SuspendWhenIdle bool          `yaml:"suspend-when-idle"`
	Timeout         time.Duration `yaml:"timeout"`
}

// joinConfig says how to add an empty node. Its steps have the placeholders of that node.
type joinConfig struct {
	// Before runs before the node starts.
	Before []setupStep `yaml:"before"`
	// Command replaces startConfig.Command, unless it is empty.
	Command service.Text `yaml:"command"`
	// After runs once the node is listening.
	After []setupStep `yaml:"after"`
}

// storageConfig has the text of ${storage} for each value of the setting storage.
type storageConfig struct {
	Memory service.Text `yaml:"memory"`
	WAL    service.Text `yaml:"wal"`
	// AlwaysFsync declares that the server calls fsync before it acknowledges a write, in any mode.
	AlwaysFsync bool `yaml:"always-fsync"`
}

// setupStep is a script or a call, which is repeated until it succeeds.
type setupStep struct {
	Run  service.Text `yaml:"run"`
	Call service.Text `yaml:"call"`
	// Port is the destination of Call. The default is the client port of the node or, in a join, of
	// the leader.
	Port service.Text `yaml:"port"`
	// Until is a regular expression that the output or the response must match.
	Until service.Text `yaml:"until"`
	// EachNode runs the step for every node instead of only the first.
	EachNode bool `yaml:"each-node"`
}

// flagCheck says how to ask a server whether it knows some flags.
type flagCheck struct {
	// Run is a shell script in which the server parses ${flags} and exits.
	Run service.Text `yaml:"run"`
	// Unknown is a regular expression for its output, whose group is the name of an unknown flag.
	Unknown service.Text `yaml:"unknown"`
}

// decode decodes source, which must hold exactly one YAML document.
func (d *document) decode(source string) error {
	decoder := yaml.NewDecoder(strings.NewReader(source))
	var root yaml.Node
	switch err := decoder.Decode(&root); {
	case errors.Is(err, io.EOF):
		return errors.New("the file is empty")
	case err != nil:
		return err
	case !errors.Is(decoder.Decode(new(yaml.Node)), io.EOF):
		return errors.New("found a second YAML document; use one file for each target")
	}
	if err := decodeStrictly(root.Content[0], d, "a target file"); err != nil {
		return err
	}
	if r := d.Replication; !r.IsZero() && r.Value != synchronous && r.Value != asynchronous {
		return r.Errorf("replication %q is not one of %s, %s", r, synchronous, asynchronous)
	}
	return nil
}

// decodeStrictly decodes a node into a pointer to a struct, and rejects unknown keys. what names the
// node in errors.
func decodeStrictly(n *yaml.Node, into any, what string) error {
	if err := checkShape(n, reflect.TypeOf(into), what); err != nil {
		return err
	}
	err := n.Decode(into)
	if typeErr, ok := errors.AsType[*yaml.TypeError](err); ok {
		return errors.New(strings.Join(typeErr.Errors, "; "))
	}
	return err
}

// checkShape checks that a node has the keys, mappings and lists that a type expects. The decoder
// could do so too, but its errors name Go types instead of the valid keys.
func checkShape(n *yaml.Node, t reflect.Type, what string) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	decodesItself := t == reflect.TypeFor[yaml.Node]() ||
		reflect.PointerTo(t).Implements(reflect.TypeFor[yaml.Unmarshaler]())
	if decodesItself || n.Kind == yaml.AliasNode || n.Tag == "!!null" {
		return nil
	}

	switch kind := t.Kind(); {
	case kind == reflect.Slice && n.Kind != yaml.SequenceNode:
		return fmt.Errorf("line %d: %s must be a list, such as [A, B]", n.Line, what)
	case kind == reflect.Slice:
		for _, element := range n.Content {
			if err := checkShape(element, t.Elem(), "an element of "+what); err != nil {
				return err
			}
		}
	case (kind == reflect.Struct || kind == reflect.Map) && n.Kind != yaml.MappingNode:
		return fmt.Errorf("line %d: %s must be a mapping, such as {KEY: VALUE}", n.Line, what)
	case kind == reflect.Struct:
		return checkKeys(n, keysOf(t), what)
	}
	return nil
}

func checkKeys(mapping *yaml.Node, types map[string]reflect.Type, what string) error {
	for pair := range slices.Chunk(mapping.Content, 2) {
		key := pair[0]
		if key.Tag == "!!merge" {
			continue
		}
		t, ok := types[key.Value]
		if !ok {
			known := slices.Sorted(maps.Keys(types))
			return fmt.Errorf("line %d: unknown key %q in %s%s; the valid keys are %s",
				key.Line, key.Value, what, cli.DidYouMean(key.Value, known), strings.Join(known, ", "))
		}
		if err := checkShape(pair[1], t, key.Value); err != nil {
			return err
		}
	}
	return nil
}

// keysOf returns the types of a struct's fields by their YAML keys.
func keysOf(t reflect.Type) map[string]reflect.Type {
	types := map[string]reflect.Type{}
	for field := range t.Fields() {
		switch key, options, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
		case options == "inline":
			maps.Copy(types, keysOf(field.Type))
		case key != "" && key != "-":
			types[key] = field.Type
		}
	}
	return types
}
