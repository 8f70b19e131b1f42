package service

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"raftlab/bench/internal/driver/placeholder"
	"raftlab/bench/target"
)

// Options are what a [Service] needs to know besides its description.
type Options struct {
	// Name is the name of the target.
	Name string
	// Dir is the directory at which a relative path in Description.Proto or Protoset starts.
	Dir string
	// ImportPaths are searched for the imports of a .proto file, before the directories above it.
	ImportPaths []string
	// Lookup, if not nil, resolves the placeholders that this package does not know. settings are
	// those of the target.Connection. endpoint is the node in question for Status.Port, and otherwise
	// empty. A name that Lookup does not resolve is looked up in the settings, and then in the
	// environment.
	Lookup func(settings any, endpoint, name string) (value string, ok bool)
	// Declared, if not nil, reports whether Lookup or the settings will resolve a name. [New] rejects
	// any other placeholder, unless its name is in uppercase like that of an environment variable.
	Declared func(name string) bool
	// Password is used at --endpoints unless the setting password-file is set.
	Password string
	// Secrets are removed from errors, in addition to the credentials and the environment variables
	// that the description uses.
	Secrets []string
	// FromFlags makes errors refer to --get rather than to get, and likewise for the other keys.
	FromFlags bool
}

// Service is the client side of a target. It is safe for concurrent use.
type Service struct {
	description *Description
	options     Options
	protocol    protocol // of the put
	patterns    patterns
	// spaceSources is Description.Space, followed by what the protocol itself offers.
	spaceSources []Space

	methods    sync.Map               // from the name of a gRPC method to its protoreflect.MethodDescriptor
	identities sync.Map               // from each of --endpoints to the first value of Status.ID seen there
	encoding   atomic.Pointer[string] // of the first compressed response
	checked    atomic.Value           // the endpoint that last passed the check, as a string
}

// New validates a description, which the caller must not modify afterward. Errors start with the
// line number if there is one.
func New(d *Description, o Options) (*Service, error) {
	s := &Service{description: d, options: o, patterns: patterns{}}
	if err := s.validate(); err != nil {
		return nil, err
	}
	return s, nil
}

// Uses reports whether the client side contains the placeholder with the given name.
func (s *Service) Uses(name string) bool {
	hasName := func(text Text) bool { return slices.Contains(placeholder.Names(text.Value), name) }
	return slices.ContainsFunc(texts(reflect.ValueOf(s.description).Elem()), hasName)
}

// texts returns all values of type Text within v.
func texts(v reflect.Value) (all []Text) {
	if text, ok := reflect.TypeAssert[Text](v); ok {
		return []Text{text}
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			all = append(all, texts(field)...)
		}
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			all = append(all, texts(element)...)
		}
	default:
	}
	return all
}

// System returns a system with the name and all fields of the client side. The caller adds Usage,
// Settings and whatever concerns starting servers.
func (s *Service) System() target.System {
	d := s.description
	system := target.System{
		Name:             s.options.Name,
		Connect:          s.connect,
		Check:            s.check,
		SupportsConns:    s.protocol == protocolGRPC,
		SupportsScans:    !d.Scan.IsZero(),
		StaleReads:       d.StaleReads || d.Get.IsZero(),
		KeepsKeys:        d.Delete.IsZero() && d.DeletePrefix.IsZero(),
		Evicts:           slices.ContainsFunc(s.spaceSources, Space.countsEvictions),
		ValidateEndpoint: s.validateEndpoint,
		CredentialsHint:  s.credentialsHint(),
		DeleteCommand:    d.DeleteCommand.Value,
	}
	if !d.Status.Call.IsZero() {
		system.Observe = s.observe
	}
	if !d.StaleGet.IsZero() {
		system.Consistency = func(settings any) string {
			if _, stale := s.consistencyNames(); settingValue(settings, "consistency") == stale {
				return "stale"
			}
			return "linearizable"
		}
	}
	return system
}

// key returns a key of the description as the user writes it.
func (s *Service) key(name string) string {
	if s.options.FromFlags {
		return "--" + name
	}
	return name
}

// Call makes one call to the first endpoint and returns the response as text. values resolves
// further placeholders in the call, and takes precedence.
func (s *Service) Call(
	ctx context.Context, connection target.Connection, text Text, values map[string]string,
) (string, error) {
	connection.Endpoints = connection.Endpoints[:1]
	n, err := s.dial(ctx, connection)
	if err != nil {
		return "", err
	}
	defer n.close()
	request, err := n.compileIn(ctx, n.scope.with(values), text, purpose{name: "call", want: wantText})
	if err != nil {
		return "", err
	}
	response, err := n.text(ctx, 0, request)
	return strings.TrimSpace(response), err
}
