package service

import (
	"context"
	"strings"

	"raftlab/bench/target"
)

// want is the part of a response that the caller needs.
type want int

const (
	wantNothing want = iota
	wantValue
	wantCount
	wantText // the whole response; that of gRPC and a RESP array become JSON
)

// purpose describes what a call is used for.
type purpose struct {
	name string // its key in the description
	want want
	// sources are the arguments that the call may use. It must use the first.
	sources []source
	// missingIsOK is true if HTTP's 404 and gRPC's NotFound mean that the key does not exist.
	missingIsOK bool
}

var (
	purposePut          = purpose{name: "put", sources: []source{sourceKey, sourceValue}}
	purposeGet          = purpose{name: "get", want: wantValue, sources: []source{sourceKey}, missingIsOK: true}
	purposeStaleGet     = purpose{name: "stale-get", want: wantValue, sources: []source{sourceKey}, missingIsOK: true}
	purposeDelete       = purpose{name: "delete", sources: []source{sourceKey}, missingIsOK: true}
	purposeDeletePrefix = purpose{name: "delete-prefix", sources: []source{sourceKey, sourceEnd}, missingIsOK: true}
	purposeScan         = purpose{
		name: "scan", want: wantCount, sources: []source{sourceKey, sourceEnd, sourceLimit}, missingIsOK: true,
	}
)

// query is the purpose of a call that has no arguments and whose whole response is needed.
func query(name string) purpose { return purpose{name: name, want: wantText} }

// isOperation reports whether the call reads or writes keys.
func (p purpose) isOperation() bool { return len(p.sources) > 0 }

// reply is what was wanted of a response. The caller owns data.
type reply struct {
	data  []byte
	found bool
	count int
	// notFound is true for HTTP's 404 and gRPC's NotFound.
	notFound bool
}

// call is a compiled call. It is safe for concurrent use.
type call interface {
	send(ctx context.Context, to *link, a arguments) (reply, error)
}

// traits are what compiling the calls reveals about the keys and values that they can carry.
type traits struct {
	textValues  bool
	numericKeys bool
}

// compiler turns the text of a call into a call.
type compiler struct {
	service  *Service
	scope    scope
	purpose  purpose
	external bool
	traits   *traits
	types    messageTypes // of a gRPC call
}

// template parses text that has been expanded. isText says that it must remain printable.
func (c *compiler) template(text string, isText bool) template {
	t := parseTemplate(text)
	if isText && t.contains(holes["value"]) {
		c.traits.textValues = true
	}
	if t.contains(holes["key.number"]) {
		c.traits.numericKeys = true
	}
	return t
}

// valuePath splits Description.ValueAt into the path, and whether the value there is in base64.
func (d *Description) valuePath() (path string, isBase64 bool) {
	path, isBase64 = strings.CutSuffix(d.ValueAt.Value, ":base64")
	return path, isBase64
}

// compile prepares a call, so that only its holes are left to fill in. It returns nil for an empty
// text. It contacts the nodes only for server reflection.
func (n *nodes) compile(ctx context.Context, text Text, p purpose) (call, error) {
	return n.compileIn(ctx, n.scope, text, p)
}

func (n *nodes) compileIn(ctx context.Context, s scope, text Text, p purpose) (compiled call, err error) {
	if text.IsZero() {
		return nil, nil //nolint:nilnil // the description lacks this call
	}
	name := n.service.key(p.name)
	syntax, err := parseCall(text.Value)
	if err != nil {
		return nil, target.Permanent(text.Errorf("%s %w", name, err))
	}
	c := &compiler{service: n.service, scope: s, purpose: p, external: n.connection.External, traits: &n.traits}
	switch syntax.protocol {
	case protocolHTTP:
		compiled, err = c.http(syntax)
	case protocolRESP:
		compiled, err = c.resp(syntax)
	case protocolGRPC:
		method, methodErr := n.method(ctx, syntax.method)
		if methodErr != nil { // a node may be down, so this error is not always permanent
			return nil, text.Errorf("%s: %w", name, methodErr)
		}
		compiled, err = c.grpc(method, syntax.body)
	}
	if err != nil {
		return nil, target.Permanent(n.redact(text.Errorf("%s: %w", name, err)))
	}
	return compiled, nil
}
