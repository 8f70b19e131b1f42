// Package driver gives raftbench one interface to all benchmark targets: the built-in ones and the
// systems that a program adds.
//
// [Lookup] finds the [Driver] of a target, which starts its servers, and [NewClient] connects the
// load generator to them. Each load client has one operation in flight, so the number of clients is
// the concurrency.
package driver

import (
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/builtin"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// Systems are the systems that this program has added. It must not change once a run has started.
var Systems []*target.System

// Driver describes a target and starts its servers.
type Driver struct {
	target.System
	builtin.Capabilities

	builtin builtin.Target // nil for a system that the program has added
}

// IsBuiltin reports whether the target ships with raftlab.
func (d *Driver) IsBuiltin() bool { return d.builtin != nil }

// Names returns the names of all targets, starting with the built-in ones.
func Names() []string {
	var names []string
	for _, t := range builtin.Targets() {
		names = append(names, t.System().Name)
	}
	for _, system := range Systems {
		names = append(names, system.Name)
	}
	return names
}

// Lookup returns the driver of the named target, or nil if there is no such target.
func Lookup(name string) *Driver {
	for _, t := range builtin.Targets() {
		if system := t.System(); system.Name == name {
			return &Driver{System: system, Capabilities: t.Capabilities(), builtin: t}
		}
	}
	if system := LookupSystem(name); system != nil {
		return &Driver{System: *system}
	}
	return nil
}

// LookupSystem returns the element of [Systems] with the given name. It returns nil for any other
// name, including that of a built-in target.
func LookupSystem(name string) *target.System {
	for _, system := range Systems {
		if system.Name == name {
			return system
		}
	}
	return nil
}

// ValidateEndpoints checks that each endpoint is host:port, optionally preceded by one of the
// target's schemes. It rejects endpoints that contain credentials, without quoting them. Errors
// have the type *setting.Error.
func (d *Driver) ValidateEndpoints(endpoints []string) error {
	// A comma in a password splits it across two endpoints, so check all of them for credentials
	// before quoting any.
	if strings.ContainsAny(strings.Join(endpoints, ","), "@?#") {
		advice := "give host:port"
		if d.CredentialsHint != "" {
			advice += ", and " + d.CredentialsHint
		}
		return setting.Errorf("--endpoints", "", "must not contain a user, password, token or query, "+
			"since runs record their command line: %s", advice)
	}

	for _, endpoint := range endpoints {
		scheme, address := target.SplitEndpoint(endpoint)
		if address != endpoint && !slices.Contains(d.Schemes, scheme) {
			forms := []string{"host:port"}
			for _, allowed := range d.Schemes {
				forms = append(forms, allowed+"://host:port")
			}
			return setting.Errorf("endpoint", strconv.Quote(endpoint), "is not %s, as target=%s requires",
				strings.Join(forms, " or "), d.Name)
		}
		if err := setting.ValidateAddress("endpoint", address, 1); err != nil {
			return err
		}
	}
	return nil
}
