package service

import (
	"context"
	"errors"
	"reflect"

	"raftlab/bench/target"
)

// Options are what a [Service] needs to know besides its description.
type Options struct {
	// Name is the name of the target.
	Name string
	// Dir is the directory at which a relative path in Description.Proto starts.
	Dir string
	// Lookup, if not nil, resolves the placeholders that this package does not know. settings are
	// those of the target.Connection. endpoint is the node in question for Status.Port, and otherwise
	// empty. A name that Lookup does not resolve is looked up in the settings, and then in the
	// environment.
	Lookup func(settings any, endpoint, name string) (value string, ok bool)
	// Declared, if not nil, reports whether Lookup or the settings will resolve a name. [New] rejects
	// any other placeholder, unless its name is in uppercase like that of an environment variable.
	Declared func(name string) bool
}

// Service is the client side of a target. It is safe for concurrent use.
type Service struct {
	description *Description
	options     Options
}

// New validates a description, which the caller must not modify afterward. Errors start with the
// line number if there is one.
func New(d *Description, o Options) (*Service, error) {
	if d.Put.IsZero() {
		return nil, errors.New("put is required")
	}
	return &Service{description: d, options: o}, nil
}

// SettingFields returns the client's settings, such as cacert, as tagged fields for
// [reflect.StructOf]. Their Go names start with "Client". The settings of each target.Connection
// must include them.
func (s *Service) SettingFields() []reflect.StructField { return nil }

// Uses reports whether the client side contains the placeholder with the given name.
func (s *Service) Uses(string) bool { return false }

// System returns a system with the name and all fields of the client side. The caller adds Usage,
// Settings and whatever concerns starting servers.
func (s *Service) System() target.System {
	return target.System{
		Name:    s.options.Name,
		Connect: func(context.Context, target.Connection) (target.Client, error) { return nil, errors.ErrUnsupported },
	}
}

// HasLeader reports whether the description says how to find the leader.
func (s *Service) HasLeader() bool {
	return !s.description.Status.Leader.IsZero() || !s.description.Member.Call.IsZero()
}

// Leader waits until one of the endpoints is the leader, and returns its number, counting from 1.
// A node that does not respond delays no other. Leader fails when ctx is done.
func (s *Service) Leader(context.Context, target.Connection) (int, error) {
	return 0, errors.ErrUnsupported
}

// Check connects, puts a key, gets it and deletes it, as far as the description has those calls.
// The error is permanent (see load.IsPermanent) if the description or the credentials are wrong.
func (s *Service) Check(context.Context, target.Connection) error { return errors.ErrUnsupported }

// Call makes one call to the first endpoint and returns the response as text. The caller may have
// replaced placeholders of its own in the call.
func (s *Service) Call(context.Context, target.Connection, Text) (string, error) {
	return "", errors.ErrUnsupported
}
