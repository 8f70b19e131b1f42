package service

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Text is a string that remembers where the user wrote it, so that errors can point there.
type Text struct {
	// Value is the string itself.
	Value string
	// Line is its line in a YAML file, counting from 1, or 0 if it does not come from a file.
	Line int
}

// UnmarshalYAML implements [yaml.Unmarshaler]. It accepts any scalar.
func (t *Text) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind != yaml.ScalarNode {
		return fmt.Errorf("line %d: expected a string; put it in single quotes if it starts with { or [, "+
			`or contains ": "`, node.Line)
	}
	*t = Text{Value: node.Value, Line: node.Line}
	return nil
}

// String returns t.Value.
func (t Text) String() string { return t.Value }

// IsZero reports whether the text is empty.
func (t Text) IsZero() bool { return t.Value == "" }

// Errorf returns an error that starts with the line of the text, if that is known.
func (t Text) Errorf(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if t.Line == 0 {
		return err
	}
	return fmt.Errorf("line %d: %w", t.Line, err)
}

// Description says how to talk to a store. Only Put is required.
//
// A path, such as kvs.0.value, leads to a field of a JSON or protobuf response, or to an element of
// a RESP array. A selector picks a number or a string out of a response. It is a regular expression
// with one group, a path, or the name of a Prometheus metric.
type Description struct {
	// Put is the call that stores ${value} under ${key}.
	Put Text `yaml:"put"`
	// Get is the call that reads ${key}. Without it, only puts can be measured.
	Get Text `yaml:"get"`
	// StaleGet is a get that any node may serve from outdated data. It adds the setting consistency.
	StaleGet Text `yaml:"stale-get"`
	// Consistency has the values of that setting which select Get and StaleGet. The default is
	// linearizable and stale.
	Consistency []Text `yaml:"consistency"`
	// StaleReads declares that Get itself may return outdated values; see target.System.StaleReads.
	StaleReads bool `yaml:"stale-reads"`
	// Delete is the call that deletes ${key}.
	Delete Text `yaml:"delete"`
	// DeletePrefix is the call that deletes the keys that start with ${key}, which are those from
	// ${key} up to but excluding ${end}.
	DeletePrefix Text `yaml:"delete-prefix"`
	// DeleteCommand is target.System.DeleteCommand.
	DeleteCommand Text `yaml:"delete-command"`
	// Scan is the call that reads up to ${limit} keys from ${key} up to but excluding ${end}.
	Scan Text `yaml:"scan"`

	// ValueAt is the path of the value in the response to a get.
	ValueAt Text `yaml:"value-at"`
	// ItemsAt is the path of the list in the response to a scan.
	ItemsAt Text `yaml:"items-at"`
	// ErrorAt is the path of a field that reports an error in an otherwise successful response.
	ErrorAt Text `yaml:"error-at"`

	// Headers are sent with each HTTP or gRPC call. Each has the form "Name: value".
	Headers []Text `yaml:"headers"`
	// Proto is the path of a .proto file, or its text. Without it, gRPC calls use server reflection.
	Proto Text `yaml:"proto"`
	// Protoset is the path of an encoded FileDescriptorSet, which takes the place of Proto.
	Protoset Text `yaml:"protoset"`

	// Status says how to sample a node's state and metrics.
	Status Status `yaml:"status"`
	// Member says how to find the leader if Status cannot always tell.
	Member Member `yaml:"member"`
	// Space lists ways to find out how full a node is. The first that yields a quota is used. For
	// RESP, INFO is always the last of them.
	Space []Space `yaml:"space"`
	// Credentials names the environment variables that the store's own client reads.
	Credentials Credentials `yaml:"credentials"`
	// Login says how to exchange credentials for a token.
	Login Login `yaml:"login"`
	// Errors lists the errors that retrying cannot fix.
	Errors []ErrorRule `yaml:"errors"`
}

// Status says how to sample a node. The numbers of all matches of a selector are added up.
type Status struct {
	// Call returns the node's state.
	Call Text `yaml:"call"`
	// Port is the port that serves Call, if it is not that of the endpoint. It adds the setting
	// status-port, which overrides it at --endpoints.
	Port Text `yaml:"port"`
	// Leader is a regular expression that only the leader's response matches.
	Leader Text `yaml:"leader"`
	// ID selects the node's identity, which reveals an endpoint that reaches several nodes.
	ID Text `yaml:"id"`
	// Term selects a number that increases with each election.
	Term Text `yaml:"term"`
	// Applied selects the node's position in the replicated log.
	Applied Text `yaml:"applied"`
	// Keys selects the number of keys.
	Keys Text `yaml:"keys"`
	// Counters has a selector for each name in target.Observation.Counters.
	Counters map[string]Text `yaml:"counters"`
	// Stages are the stages of a write.
	Stages []Stage `yaml:"stages"`
}

// Stage is one stage of a write.
type Stage struct {
	// Name labels the stage in the report.
	Name Text `yaml:"name"`
	// Histogram is the name of a Prometheus histogram or summary of durations in seconds.
	Histogram Text `yaml:"histogram"`
}

// Member says how to ask a node who it is and who leads.
type Member struct {
	// Call returns both identities.
	Call Text `yaml:"call"`
	// ID selects the node's identity.
	ID Text `yaml:"id"`
	// LeaderID selects the leader's identity, which is empty or 0 while there is no leader.
	LeaderID Text `yaml:"leader-id"`
	// Learner is a regular expression that matches the response of a node that accepts no writes.
	Learner Text `yaml:"learner"`
	// Proxy recognizes an endpoint that forwards Call to a node.
	Proxy Probe `yaml:"proxy"`
}

// Probe is a question about an endpoint that has the answer yes or no.
type Probe struct {
	// Call asks the question.
	Call Text `yaml:"call"`
	// Match is a regular expression that matches the response if the answer is yes.
	Match Text `yaml:"match"`
}

// Space says how to find out how full a node is; see target.Space.
type Space struct {
	// Call returns the numbers.
	Call Text `yaml:"call"`
	// Used selects the bytes in use.
	Used Text `yaml:"used"`
	// Quota selects the limit in bytes.
	Quota Text `yaml:"quota"`
	// OverwritesInPlace is true if a put frees the space of the key's previous value.
	OverwritesInPlace bool `yaml:"overwrites-in-place"`
	// Evictions selects the number of keys that the node has evicted. It makes the store a cache; see
	// target.System.Evicts.
	Evictions Text `yaml:"evictions"`
	// Revision selects the value of ${revision} in Advice.
	Revision Text `yaml:"revision"`
	// Advice says how to reclaim the space of deleted keys.
	Advice Text `yaml:"advice"`
}

// Credentials names the environment variables that stand in for the settings cacert, cert, key,
// server-name, user, password-file and token-file at --endpoints.
type Credentials struct {
	// CACert names the variable with the path of the CA's certificate.
	CACert Text `yaml:"cacert"`
	// Cert names the variable with the path of the client's certificate.
	Cert Text `yaml:"cert"`
	// Key names the variable with the path of its private key.
	Key Text `yaml:"key"`
	// User names the variable with the user, or with user:password.
	User Text `yaml:"user"`
	// Password names the variable with the password.
	Password Text `yaml:"password"`
	// ServerName names the variable with the name to expect in the server's certificate.
	ServerName Text `yaml:"server-name"`
	// Token names the variable with a token. It adds the setting token-file.
	Token Text `yaml:"token"`
	// TokenFile names the variable with the path of a file that holds the token. It overrides Token.
	TokenFile Text `yaml:"token-file"`
	// TokenHeader is the header that carries ${token}.
	TokenHeader Text `yaml:"token-header"`
}

// Login says how to obtain a token. Without it, a user and a password are sent as HTTP basic
// authentication, or with RESP's AUTH.
type Login struct {
	// Call returns a token. If it contains ${user} or ${password}, it is made only if they are set.
	Call Text `yaml:"call"`
	// TokenAt selects the token in the response.
	TokenAt Text `yaml:"token-at"`
	// Header is the header that carries ${token} in all other calls.
	Header Text `yaml:"header"`
	// RenewOn is a regular expression for the errors after which to log in again and retry. The
	// default is HTTP's status 401 and gRPC's code Unauthenticated.
	RenewOn Text `yaml:"renew-on"`
	// SkipOn is a regular expression for the error of Call that means that no token is needed.
	SkipOn Text `yaml:"skip-on"`
}

// ErrorRule marks errors as permanent and says what to do about them.
type ErrorRule struct {
	// Match is a regular expression for the error's message.
	Match Text `yaml:"match"`
	// Advice says what to do. Besides settings, it may contain ${size}, the size of the value, and
	// ${suggested-size}, a request size limit that would leave room for it.
	Advice Text `yaml:"advice"`
	// AdviceIfStarted replaces Advice for servers that the run has started.
	AdviceIfStarted Text `yaml:"advice-if-started"`
}
