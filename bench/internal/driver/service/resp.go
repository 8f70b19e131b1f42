package service

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/target"
)

// respCall is a command in version 2 of RESP, the protocol of Redis and Valkey.
type respCall struct {
	want   want
	words  []template
	wanted []int // the indexes that lead to the value, or to the items of a scan

	// The replies that mean that a put has not stored its value.
	failsOnNull bool
	failsOnZero bool
}

// conditionalCommands reply with 0 if they have stored nothing. For others, such as HSET, 0 means
// that they have replaced a value.
var conditionalCommands = []string{"SETNX", "MSETNX", "HSETNX", "LPUSHX", "RPUSHX"}

func (c *compiler) resp(syntax callSyntax) (call, error) {
	r := &respCall{want: c.purpose.want}
	for _, word := range syntax.words {
		word, err := c.scope.expand(word, nil)
		if err != nil {
			return nil, err
		}
		r.words = append(r.words, c.template(word, word != "${value}"))
	}

	if c.purpose.name == purposePut.name {
		command := strings.ToUpper(syntax.words[0])
		isGet := func(word string) bool { return strings.EqualFold(word, "GET") }
		returnsOldValue := command == "GETSET" || (command == "SET" && slices.ContainsFunc(syntax.words, isGet))
		r.failsOnNull = !returnsOldValue
		r.failsOnZero = slices.Contains(conditionalCommands, command)
	}

	var key, path string
	switch d := c.service.description; r.want {
	case wantValue:
		key = "value-at"
		path, _ = d.valuePath()
	case wantCount:
		key = "items-at"
		path = d.ItemsAt.Value
	default:
	}
	for step := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '.' }) {
		index, err := strconv.Atoi(step)
		if err != nil || index < 0 {
			return nil, fmt.Errorf("%s %q must consist of array indexes, such as 0 or 0.1", c.service.key(key), path)
		}
		r.wanted = append(r.wanted, index)
	}
	return r, nil
}

// respAuth returns a function that authenticates a connection. user may be empty.
func respAuth(user, password string) func(*conn) error {
	if user == "" {
		return respCommand("AUTH", password)
	}
	return respCommand("AUTH", user, password)
}

// respCommand returns a function that sends a constant command, and fails if the reply is an error.
func respCommand(words ...string) func(*conn) error {
	command := new(respCall)
	for _, word := range words {
		command.words = append(command.words, template{{text: word}})
	}
	return func(c *conn) error {
		_, err := command.exchange(c, &arguments{})
		return err
	}
}

func (r *respCall) send(ctx context.Context, to *link, a arguments) (reply, error) {
	var value respValue
	err := to.resp.do(ctx, func(c *conn) (err error) {
		value, err = r.exchange(c, &a)
		return err
	})
	if err != nil {
		return reply{}, err
	}
	switch {
	case r.failsOnNull && value.data == nil && value.items == nil:
		return reply{}, errors.New("the reply is null, so nothing shows that the value was stored")
	case r.failsOnZero && string(value.data) == "0":
		return reply{}, errors.New("the reply is 0, so the value was not stored")
	}
	for _, index := range r.wanted {
		if index >= len(value.items) {
			return reply{}, nil
		}
		value = value.items[index]
	}
	if value.items == nil || r.want == wantCount || r.want == wantNothing {
		return reply{data: value.data, found: value.data != nil, count: len(value.items)}, nil
	}
	text, err := json.Marshal(value.plain())
	return reply{data: text, found: len(value.items) > 0}, err
}

func (r *respCall) appendRequest(b []byte, a *arguments) []byte {
	b = strconv.AppendInt(append(b, '*'), int64(len(r.words)), 10)
	for _, word := range r.words {
		b = strconv.AppendInt(append(b, "\r\n$"...), int64(word.size(a)), 10)
		b = word.append(append(b, "\r\n"...), a)
	}
	return append(b, "\r\n"...)
}

func (r *respCall) exchange(c *conn, a *arguments) (respValue, error) {
	c.out = r.appendRequest(c.out[:0], a)
	if err := c.roundTrip(); err != nil {
		return respValue{}, err
	}
	value, err := readRESP(c.in, 0)
	if err != nil {
		return respValue{}, err
	}
	c.reusable = true
	return value, value.err
}

// respValue is a reply. Both data and items are nil for a null.
type respValue struct {
	data  []byte      // of a string or an integer
	items []respValue // of an array
	err   error       // the reply itself or the first of its items, if that is an error
}

// plain converts the reply to the types of package json.
func (v respValue) plain() any {
	if v.data != nil {
		return string(v.data)
	}
	if v.items == nil {
		return nil
	}
	items := make([]any, len(v.items))
	for i, item := range v.items {
		items[i] = item.plain()
	}
	return items
}

var errNotRESP = target.Permanent(errors.New("the response is not RESP: check the endpoint's port and scheme"))

// readRESP reads a reply that is nested in depth arrays. It fails only if the connection is no
// longer usable.
func readRESP(in *bufio.Reader, depth int) (respValue, error) {
	const maxDepth = 32
	kind, err := in.ReadByte()
	if err != nil {
		return respValue{}, err
	}
	if !strings.ContainsRune("+-:$*", rune(kind)) || depth > maxDepth {
		return respValue{}, errNotRESP
	}
	line, err := in.ReadSlice('\n')
	if err != nil {
		return respValue{}, err
	}
	line = bytes.TrimRight(line, "\r\n")
	switch kind {
	case '+', ':':
		return respValue{data: append([]byte{}, line...)}, nil
	case '-':
		return respValue{err: newRESPError(string(line))}, nil
	}

	size, err := strconv.Atoi(string(line))
	switch {
	case err != nil:
		return respValue{}, errNotRESP
	case size < 0:
		return respValue{}, nil
	case size > maxResponseSize:
		return respValue{}, errResponseTooLarge
	case kind == '$':
		data := make([]byte, size+len("\r\n"))
		_, err := io.ReadFull(in, data)
		return respValue{data: data[:size]}, err
	}
	array := respValue{items: []respValue{}}
	for range size {
		item, err := readRESP(in, depth+1)
		if err != nil {
			return respValue{}, err
		}
		array.items = append(array.items, item)
		if array.err == nil {
			array.err = item.err
		}
	}
	return array, nil
}

// respError is an error reply.
type respError string

func (e respError) Error() string { return string(e) }

// permanentRESPErrors matches the replies that blame the command, the credentials or a full store.
var permanentRESPErrors = regexp.MustCompile(`^(NOAUTH|WRONGPASS|NOPERM|WRONGTYPE|OOM|DENIED|` +
	`ERR (unknown|wrong number|syntax|AUTH|invalid|Protocol|DB index|SELECT))`)

func newRESPError(message string) error {
	switch err := respError(message); {
	case strings.HasPrefix(message, "MOVED "):
		return target.Permanent(fmt.Errorf("cluster mode is not supported: put a hash tag before the key, as in "+
			"{a}${key}, and use the endpoint that owns its slot (%w)", err))
	case permanentRESPErrors.MatchString(message):
		return target.Permanent(err)
	default:
		return err
	}
}
