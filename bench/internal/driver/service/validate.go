package service

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"raftlab/bench/internal/driver/placeholder"
)

// validator checks a description and compiles its regular expressions. It keeps the first error.
type validator struct {
	*Service

	err error
}

func (v *validator) fail(at Text, format string, args ...any) {
	v.err = cmp.Or(v.err, at.Errorf(format, args...))
}

func (s *Service) validate() error {
	d := s.description
	if d.Put.IsZero() {
		return errors.New(s.key("put") + " is required")
	}
	put, _ := parseCall(d.Put.Value) // the validator reports an error
	s.protocol = put.protocol
	s.spaceSources = d.Space
	if put.protocol == protocolRESP {
		s.spaceSources = append(slices.Clip(d.Space), respSpace(put.words[0]))
	}

	v := &validator{Service: s}
	v.operations()
	v.headers()
	v.status()
	v.member()
	v.login()
	v.credentials()
	for _, space := range d.Space {
		v.call(space.Call, query("space.call"))
		v.together("space.call", space.Call, "space.used", space.Used)
		if space.Call.IsZero() {
			v.fail(cmp.Or(space.Quota, space.Advice), "each entry of space requires call and used")
		}
		v.requires("space.evictions", space.Evictions, "space.quota", space.Quota)
		v.selectors("space", space.Used, space.Quota, space.Evictions, space.Revision)
		v.placeholders("space.advice", space.Advice, nil, "revision")
	}
	for _, rule := range d.Errors {
		v.together("errors.match", rule.Match, "errors.advice", rule.Advice)
		v.regexp("errors.match", rule.Match)
		v.placeholders("errors.advice", rule.Advice, nil, "size", "suggested-size")
		v.placeholders("errors.advice-if-started", rule.AdviceIfStarted, nil, "size", "suggested-size")
	}
	return v.err
}

func (v *validator) operations() {
	d := v.description
	for _, operation := range d.operations() {
		v.call(operation.text, operation.purpose)
	}
	v.requires("value-at", d.ValueAt, "get", d.Get)
	v.requires("stale-get", d.StaleGet, "get", d.Get)
	v.requires("items-at", d.ItemsAt, "scan", d.Scan)
	if len(d.Consistency) > 0 {
		v.requires("consistency", d.Consistency[0], "stale-get", d.StaleGet)
		if len(d.Consistency) != 2 || d.Consistency[0].Value == d.Consistency[1].Value {
			v.fail(d.Consistency[0], "consistency must list two names, one for get and one for stale-get")
		}
	}
	if v.protocol == protocolRESP && !d.ErrorAt.IsZero() {
		v.fail(d.ErrorAt, "%s has no effect on RESP, which has error replies", v.key("error-at"))
	}
	if d.StaleReads && d.Get.IsZero() && d.Scan.IsZero() {
		v.fail(Text{}, "%s has no effect without %s", v.key("stale-reads"), v.key("get"))
	}
	if !d.Proto.IsZero() && !d.Protoset.IsZero() {
		v.fail(d.Protoset, "%s and %s cannot be combined: omit one of them", v.key("proto"), v.key("protoset"))
	}
	for key, text := range map[string]Text{"proto": d.Proto, "protoset": d.Protoset} {
		if v.options.FromFlags && !text.IsZero() && !protocolsOf(d.operationTexts())[protocolGRPC] {
			v.fail(text, "%s has no effect without a gRPC call", v.key(key))
		}
	}
}

// protocolsOf returns the protocols of those calls that are valid.
func protocolsOf(calls []Text) map[protocol]bool {
	protocols := map[protocol]bool{}
	for _, text := range calls {
		if syntax, err := parseCall(text.Value); err == nil {
			protocols[syntax.protocol] = true
		}
	}
	return protocols
}

func (d *Description) operationTexts() []Text {
	return []Text{d.Put, d.Get, d.StaleGet, d.Delete, d.DeletePrefix, d.Scan}
}

func (v *validator) headers() {
	var hasHost bool
	for _, text := range v.description.Headers {
		isHost := v.header(v.key("header"), text).is("Host")
		if isHost && hasHost {
			v.fail(text, "%s sets Host twice", v.key("header"))
		}
		hasHost = hasHost || isHost
	}
}

func (v *validator) status() {
	s := v.description.Status
	v.call(s.Call, query("status.call"))
	v.placeholders("status.port", s.Port, nil)
	v.regexp("status.leader", s.Leader)
	selectors := slices.AppendSeq([]Text{s.ID, s.Term, s.Applied, s.Keys}, maps.Values(s.Counters))
	for _, stage := range s.Stages {
		v.together("a stage's name", stage.Name, "its histogram", stage.Histogram)
		if isRegexp(stage.Histogram.Value) {
			v.fail(stage.Histogram, "histogram %q must be the name of a Prometheus metric", stage.Histogram)
		}
		selectors = append(selectors, stage.Histogram)
	}
	v.selectors("status", selectors...)
	v.requires("status", cmp.Or(append(selectors, s.Leader, s.Port)...), "status.call", s.Call)
}

func (v *validator) member() {
	m := v.description.Member
	v.call(m.Call, query("member.call"))
	v.together("member.call", m.Call, "member.id", m.ID)
	v.together("member.call", m.Call, "member.leader-id", m.LeaderID)
	v.requires("member", cmp.Or(m.Learner, m.Proxy.Call), "member.call", m.Call)
	v.selectors("member", m.ID, m.LeaderID)
	v.regexp("member.learner", m.Learner)
	v.call(m.Proxy.Call, query("member.proxy.call"))
	v.together("member.proxy.call", m.Proxy.Call, "member.proxy.match", m.Proxy.Match)
	v.regexp("member.proxy.match", m.Proxy.Match)
}

func (v *validator) login() {
	l := v.description.Login
	v.call(l.Call, query("login.call"), "user", "password")
	v.together("login.call", l.Call, "login.token-at", l.TokenAt)
	v.together("login.call", l.Call, "login.header", l.Header)
	v.requires("login", cmp.Or(l.RenewOn, l.SkipOn), "login.call", l.Call)
	v.selectors("login.token-at", l.TokenAt)
	v.regexp("login.renew-on", l.RenewOn)
	v.regexp("login.skip-on", l.SkipOn)
	if !l.Header.IsZero() {
		v.tokenHeader("login.header", l.Header)
	}
}

func (v *validator) credentials() {
	c := v.description.Credentials
	v.together("credentials.token", c.Token, "credentials.token-header", c.TokenHeader)
	v.requires("credentials.token-file", c.TokenFile, "credentials.token", c.Token)
	if !c.TokenHeader.IsZero() {
		v.tokenHeader("credentials.token-header", c.TokenHeader)
	}
}

func (v *validator) tokenHeader(name string, text Text) {
	v.header(name, text, "token")
	if !strings.Contains(text.Value, "${token}") {
		v.fail(text, "%s must contain ${token}", name)
	}
}

// requires rejects a key that is set without another.
func (v *validator) requires(name string, text Text, otherName string, other Text) {
	if !text.IsZero() && other.IsZero() {
		v.fail(text, "%s requires %s", v.key(name), v.key(otherName))
	}
}

func (v *validator) together(name string, text Text, otherName string, other Text) {
	v.requires(name, text, otherName, other)
	v.requires(otherName, other, name, text)
}

// header rejects a header that would not reach the store, and returns it otherwise.
func (v *validator) header(name string, text Text, local ...string) header {
	h, err := splitHeader(text.Value)
	if err != nil {
		v.fail(text, "%s %w", name, err)
	}
	v.placeholders(name, text, nil, local...)

	d := v.description
	operations := protocolsOf(d.operationTexts())
	all := protocolsOf(append(d.operationTexts(), d.Status.Call, d.Member.Call, d.Login.Call))
	switch {
	case !all[protocolGRPC] && !all[protocolHTTP]:
		v.fail(text, "%s has no effect on RESP: for a password, %s", name, v.credentialsHint())
	case h.isReserved(protocolHTTP) && all[protocolHTTP]:
		v.fail(text, "%s cannot set %s, which depends on each request: omit it", name, h.name)
	case h.isReserved(protocolGRPC) && (operations[protocolGRPC] || !all[protocolHTTP]):
		v.fail(text, "%s cannot set %s, which is reserved in gRPC: omit it", name, h.name)
	}
	return h
}

// call checks a call, which may use the local placeholders besides the holes of its purpose.
func (v *validator) call(text Text, p purpose, local ...string) {
	if text.IsZero() {
		return
	}
	name := v.key(p.name)
	syntax, err := parseCall(text.Value)
	if err != nil {
		first, _ := cutWord(text.Value)
		v.fail(text, "%s, which starts with %q, %w", name, first, err)
		return
	}
	used := v.placeholders(name, text, p.sources, local...)

	// Without the key, a call would touch data that does not belong to the run.
	isImplied := syntax.protocol == protocolGRPC && syntax.body == ""
	if p.isOperation() && !isImplied && !used[sourceKey] {
		v.fail(text, "%s must contain ${key}%s", name, v.quotingHint())
	}
	valueIsImplied := syntax.protocol != protocolRESP && syntax.body == ""
	if p.name == purposePut.name && !valueIsImplied && !used[sourceValue] {
		v.fail(text, "%s must contain ${value}%s", name, v.quotingHint())
	}
	if syntax.protocol == protocolGRPC && v.description.hasSchema() && v.err == nil {
		if _, err := v.describedMethod(syntax.method); err != nil {
			v.fail(text, "%s: %w", name, err)
		}
	}
}

func (v *validator) quotingHint() string {
	if v.options.FromFlags {
		return "; put the call in single quotes, so that the shell leaves it alone"
	}
	return ""
}

// placeholders rejects the placeholders that nothing will resolve, and returns the sources of the
// holes in text.
func (v *validator) placeholders(name string, text Text, sources []source, local ...string) map[source]bool {
	used := map[source]bool{}
	for _, found := range placeholder.Names(text.Value) {
		h, isHole := holes[found]
		isDeclared := v.options.Declared != nil && v.options.Declared(found)
		switch {
		case isHole && slices.Contains(sources, h.source):
			used[h.source] = true
		case !isHole && (isDeclared || placeholder.IsVariable(found) || slices.Contains(local, found)):
		default:
			v.fail(text, "%s has the unknown placeholder ${%s}; it can use %s", name, found,
				describePlaceholders(sources, local))
		}
	}
	return used
}

func describePlaceholders(sources []source, local []string) string {
	var list strings.Builder
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(holes)), local) {
		if h, isHole := holes[name]; !isHole || slices.Contains(sources, h.source) {
			fmt.Fprintf(&list, "${%s}, ", name)
		}
	}
	return list.String() + "the target's settings and environment variables"
}

func (v *validator) regexp(name string, text Text) *regexp.Regexp {
	compiled, err := regexp.Compile(text.Value)
	if err != nil {
		v.fail(text, "%s: %w", name, err)
	}
	v.patterns[text.Value] = compiled
	return compiled
}

func (v *validator) selectors(name string, selectors ...Text) {
	for _, text := range selectors {
		if !isRegexp(text.Value) {
			continue
		}
		if compiled := v.regexp(name, text); compiled != nil && compiled.NumSubexp() != 1 {
			v.fail(text, "%s: the regular expression %q must have one group, not %d", name, text, compiled.NumSubexp())
		}
	}
}
