package service

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"raftlab/bench/internal/driver/placeholder"
)

// usualFields lists, for each argument, its placeholder and the fields that receive it if a call has
// no JSON.
var usualFields = map[source]struct {
	placeholder string
	names       []protoreflect.Name
}{
	sourceKey:   {placeholder: "${key}", names: []protoreflect.Name{"key"}},
	sourceValue: {placeholder: "${value}", names: []protoreflect.Name{"value"}},
	sourceEnd:   {placeholder: "${end}", names: []protoreflect.Name{"range_end", "end", "end_key"}},
	sourceLimit: {placeholder: "${limit}", names: []protoreflect.Name{"limit"}},
}

// rangeStartFields receive the key only in a call that also sets the end of the range. Without an end,
// a delete could remove every key after the run's own.
var rangeStartFields = []protoreflect.Name{"start", "start_key"}

// stringOrPlaceholder matches a JSON string, or a placeholder outside of one.
var stringOrPlaceholder = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|` + placeholder.Pattern)

// request returns the template of a gRPC request that is given as JSON, which may be empty.
func (c *compiler) request(message protoreflect.MessageDescriptor, body string) (template, error) {
	var err error
	if body == "" {
		if body, err = c.usualRequest(message); err != nil {
			return nil, err
		}
	}
	if body, err = c.scope.expand(body, escapeJSON); err != nil {
		return nil, err
	}
	body = stringOrPlaceholder.ReplaceAllStringFunc(body, func(token string) string {
		if strings.HasPrefix(token, "$") { // as in "limit": ${limit}
			return `"` + token + `"`
		}
		return token
	})
	return c.message(message, []byte(body))
}

// usualRequest returns JSON that puts each argument into the field with the usual name.
func (c *compiler) usualRequest(message protoreflect.MessageDescriptor) (string, error) {
	if err := checkDefined(message); err != nil {
		return "", err
	}
	var members []string
	for _, s := range c.purpose.sources {
		usual := usualFields[s]
		if s == sourceKey && slices.Contains(c.purpose.sources, sourceEnd) {
			usual.names = slices.Concat(usual.names, rangeStartFields)
		}
		exists := func(name protoreflect.Name) bool { return message.Fields().ByName(name) != nil }
		i := slices.IndexFunc(usual.names, exists)
		if i < 0 {
			return "", fmt.Errorf(`%w; add the request as JSON after the method, as in {"FIELD": "%s"}`,
				noFieldError(message, string(usual.names[0])), usual.placeholder)
		}
		members = append(members, fmt.Sprintf("%q: %q", usual.names[i], usual.placeholder))
	}
	return "{" + strings.Join(members, ", ") + "}", nil
}

// message encodes the constant fields of a message with protojson, and appends those with holes.
// That is valid because the fields of an encoded message may come in any order.
func (c *compiler) message(message protoreflect.MessageDescriptor, text []byte) (template, error) {
	if hasSpecialJSON(message) {
		return c.wellKnown(message, text)
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(text, &object); err != nil {
		return nil, cmp.Or(checkDefined(message), fmt.Errorf("a %s must be a JSON object: %w", message.FullName(), err))
	}
	var variable template
	for _, name := range slices.Sorted(maps.Keys(object)) {
		field, err := findField(message, name)
		if err != nil {
			return nil, err
		}
		if !hasHoles(string(object[name])) {
			continue
		}
		occurrences, err := c.field(field, object[name])
		if err != nil {
			return nil, err
		}
		variable = append(variable, occurrences...)
		delete(object, name)
	}

	text, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	encoded, err := c.constant(message, text)
	if len(variable) == 0 {
		return template{{text: encoded}}, err
	}
	variable[0].text = encoded + variable[0].text
	return variable, err
}

// constant encodes a message that has no holes.
func (c *compiler) constant(message protoreflect.MessageDescriptor, text []byte) (string, error) {
	m := dynamicpb.NewMessage(message)
	if err := (protojson.UnmarshalOptions{AllowPartial: true, Resolver: c.types}).Unmarshal(text, m); err != nil {
		return "", err
	}
	encoded, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	return string(encoded), err
}

func hasHoles(text string) bool { return parseTemplate(text)[0].hole.source != sourceNone }

// elementsOf returns the elements of a list, the entries of a map, or else the value itself.
func elementsOf(field protoreflect.FieldDescriptor, value json.RawMessage) (elements []json.RawMessage, err error) {
	switch {
	case field.IsList():
		err = json.Unmarshal(value, &elements)
	case field.IsMap():
		var entries map[string]json.RawMessage
		err = json.Unmarshal(value, &entries)
		for _, key := range slices.Sorted(maps.Keys(entries)) {
			elements = append(elements, fmt.Appendf(nil, `{"key": "%s", "value": %s}`, escapeJSON(key), entries[key]))
		}
	default:
		elements = append(elements, value)
	}
	return elements, err
}

// field returns the pieces for all occurrences of a field.
func (c *compiler) field(field protoreflect.FieldDescriptor, value json.RawMessage) (pieces template, err error) {
	elements, err := elementsOf(field, value)
	if err != nil {
		return nil, fmt.Errorf("field %s: %w", field.FullName(), err)
	}
	for _, element := range elements {
		if field.Message() == nil {
			p, err := c.scalar(field, element)
			if err != nil {
				return nil, err
			}
			pieces = append(pieces, p)
			continue
		}
		content, err := c.message(field.Message(), element)
		if err != nil {
			return nil, err
		}
		if field.Kind() == protoreflect.GroupKind {
			start, end := tagOf(field, protowire.StartGroupType), tagOf(field, protowire.EndGroupType)
			pieces = slices.Concat(pieces, template{{text: start}}, content, template{{text: end}})
		} else {
			pieces = append(pieces, piece{text: tagOf(field, protowire.BytesType), field: content})
		}
	}
	return pieces, nil
}

func tagOf(field protoreflect.FieldDescriptor, wireType protowire.Type) string {
	return string(protowire.AppendTag(nil, field.Number(), wireType))
}

// scalar returns the piece for one occurrence of a field that is not a message.
func (c *compiler) scalar(field protoreflect.FieldDescriptor, value json.RawMessage) (p piece, err error) {
	p.text = tagOf(field, protowire.BytesType)
	var text string
	if err := json.Unmarshal(value, &text); err != nil {
		return p, fmt.Errorf("field %s must be a JSON string", field.FullName())
	}
	if kind := field.Kind(); kind == protoreflect.StringKind || kind == protoreflect.BytesKind {
		p.field = c.template(text, kind == protoreflect.StringKind)
		return p, nil
	}
	if p, err = c.integer(field, parseTemplate(text)); err != nil {
		return p, fmt.Errorf("field %s has the type %s, %w", field.FullName(), field.Kind(), err)
	}
	return p, nil
}

// integer returns the piece for an integer field that receives the key or the limit.
func (c *compiler) integer(field protoreflect.FieldDescriptor, content template) (piece, error) {
	isKey := content.isOnly(holes["key"]) || content.isOnly(holes["key.number"])
	if !isKey && !content.isOnly(holes["limit"]) {
		return piece{}, errors.New("which cannot hold this placeholder: use a field of type string or bytes")
	}
	h := content[0].hole
	wireType := protowire.VarintType
	switch field.Kind() {
	case protoreflect.Int64Kind, protoreflect.Uint64Kind:
		h.encoding = encodingVarint
	case protoreflect.Sint64Kind:
		h.encoding = encodingZigZag
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		h.encoding = encodingFixed64
		wireType = protowire.Fixed64Type
	case protoreflect.Int32Kind, protoreflect.Uint32Kind:
		if isKey && c.external {
			return piece{}, errors.New("which is too small to keep the run's keys apart from existing ones: " +
				"use a 64-bit field, or let raftbench start the service")
		}
		h.encoding = encodingVarint31
	default:
		return piece{}, errors.New("but a number needs int32, uint32 or a 64-bit integer type")
	}
	c.traits.numericKeys = c.traits.numericKeys || isKey
	return piece{text: tagOf(field, wireType), hole: h}, nil
}
