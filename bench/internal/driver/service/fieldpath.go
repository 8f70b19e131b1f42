package service

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// fieldPath leads to a field in an encoded protobuf message. It is never empty unless it is nil.
type fieldPath []pathStep

type pathStep struct {
	field  protoreflect.FieldDescriptor
	number protowire.Number
	index  int // of the element, if the field is repeated
}

// newFieldPath parses a path such as kvs.0.value. An index of 0 may be omitted.
func newFieldPath(message protoreflect.MessageDescriptor, text string) (fieldPath, error) {
	var path fieldPath
	for name := range strings.SplitSeq(text, ".") {
		if index, err := strconv.Atoi(name); err == nil && index >= 0 && len(path) > 0 {
			path[len(path)-1].index = index
			continue
		}
		if message == nil {
			return nil, fmt.Errorf("%s is not a message, so it has no field %q", path.leaf().FullName(), name)
		}
		field, err := findField(message, name)
		if err != nil {
			return nil, err
		}
		path = append(path, pathStep{field: field, number: field.Number()})
		message = field.Message()
	}
	return path, nil
}

func (p fieldPath) leaf() protoreflect.FieldDescriptor { return p[len(p)-1].field }

// valuePath returns the path of the value in the response to a get. If text is empty, that is the
// field named value, in the response itself or in one of its fields.
func valuePath(response protoreflect.MessageDescriptor, text string) (fieldPath, error) {
	if text == "" {
		text = "value"
		for _, field := range fieldsOf(response) {
			hasValue := field.Message() != nil && field.Message().Fields().ByName("value") != nil
			if hasValue && response.Fields().ByName("value") == nil {
				text = string(field.Name()) + ".value"
				break
			}
		}
	}
	path, err := newFieldPath(response, text)
	if err != nil {
		return nil, err
	}
	if message := path.leaf().Message(); message != nil {
		if field := scalarField(message); field != nil { // JSON shows such a message as its content
			path = append(path, pathStep{field: field, number: field.Number()})
		}
	}
	if kind := path.leaf().Kind(); kind != protoreflect.StringKind && kind != protoreflect.BytesKind {
		return nil, fmt.Errorf("%s has the type %s, not string or bytes", path.leaf().FullName(), kind)
	}
	return path, nil
}

// existsPath returns the path of a Boolean that says whether a get found its key, or nil.
func existsPath(response protoreflect.MessageDescriptor) fieldPath {
	for _, name := range []string{"found", "exists"} {
		if path, err := newFieldPath(response, name); err == nil && path.leaf().Kind() == protoreflect.BoolKind {
			return path
		}
	}
	return nil
}

// itemsPath returns the path of the list in the response to a scan. If text is empty, that is the
// first repeated field.
func itemsPath(response protoreflect.MessageDescriptor, text string) (fieldPath, error) {
	isRepeated := func(f protoreflect.FieldDescriptor) bool { return f.Cardinality() == protoreflect.Repeated }
	if text == "" {
		fields := fieldsOf(response)
		i := slices.IndexFunc(fields, isRepeated)
		if i < 0 {
			return nil, fmt.Errorf("%s has no repeated field", response.FullName())
		}
		text = string(fields[i].Name())
	}
	path, err := newFieldPath(response, text)
	if err == nil && !isRepeated(path.leaf()) {
		err = fmt.Errorf("%s is not a repeated field", path.leaf().FullName())
	}
	return path, err
}

// nextField returns the content of the next occurrence of a field, and the rest of the message. The
// content of a length-delimited field excludes the length.
func nextField(message []byte, number protowire.Number) (content, rest []byte, ok bool) {
	for len(message) > 0 {
		n, wireType, tagSize := protowire.ConsumeTag(message)
		if tagSize < 0 {
			break
		}
		message = message[tagSize:]
		size := protowire.ConsumeFieldValue(n, wireType, message)
		if size < 0 {
			break
		}
		if n == number {
			content = message[:size]
			if wireType == protowire.BytesType {
				content, _ = protowire.ConsumeBytes(content)
			}
			return content, message[size:], true
		}
		message = message[size:]
	}
	return nil, nil, false
}

// follow returns the content of the field that the path leads to. An empty path leads to the message.
func (p fieldPath) follow(message []byte) (content []byte, ok bool) {
	content = message
	for _, step := range p {
		rest := content
		for range step.index + 1 {
			if content, rest, ok = nextField(rest, step.number); !ok {
				return nil, false
			}
		}
	}
	return content, true
}

// value is like follow, but allows for proto3, which omits an empty value: an element of a list
// stands for a key that exists, even if the element lacks the field.
func (p fieldPath) value(message []byte) (value []byte, found bool) {
	parent := p[:len(p)-1]
	if message, found = parent.follow(message); !found {
		return nil, false
	}
	value, found = p[len(parent):].follow(message)
	return value, found || len(parent) > 0 && parent.leaf().IsList()
}

// count returns the number of elements of a repeated field.
func (p fieldPath) count(message []byte) (count int) {
	last := len(p) - 1
	message, ok := p[:last].follow(message)
	for ok {
		if _, message, ok = nextField(message, p[last].number); ok {
			count++
		}
	}
	return count
}

// isSet reports whether the field is present and is neither empty, false nor 0.
func (p fieldPath) isSet(message []byte) bool {
	content, _ := p.follow(message)
	return slices.ContainsFunc(content, func(b byte) bool { return b != 0 })
}

func fieldsOf(message protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	fields := make([]protoreflect.FieldDescriptor, message.Fields().Len())
	for i := range fields {
		fields[i] = message.Fields().Get(i)
	}
	return fields
}

// findField finds a field by its name in the .proto file or in JSON.
func findField(message protoreflect.MessageDescriptor, name string) (protoreflect.FieldDescriptor, error) {
	fields := message.Fields()
	if field := cmp.Or(fields.ByTextName(name), fields.ByJSONName(name)); field != nil {
		return field, nil
	}
	return nil, noFieldError(message, name)
}

func noFieldError(message protoreflect.MessageDescriptor, name string) error {
	if err := checkDefined(message); err != nil {
		return err
	}
	fields := message.Fields()
	return fmt.Errorf("%s has no field %q (it has %s)", message.FullName(), name, listNames(fields.Len(), fields.Get))
}

// checkDefined returns an error if a message stands in for one whose definition is missing.
func checkDefined(message protoreflect.MessageDescriptor) error {
	switch {
	case message.IsPlaceholder():
		return fmt.Errorf("the descriptors do not define %s: use --proto, or a --protoset that was written with "+
			"--include_imports", strings.TrimPrefix(string(message.FullName()), "*."))
	case message.FullName() == missingType:
		return errors.New("the call needs a message from an import that was not found: add its directory to --import-paths")
	}
	return nil
}

// listNames lists the names of n descriptors for an error message.
func listNames[D protoreflect.Descriptor](n int, get func(int) D) string {
	names := make([]string, n)
	for i := range names {
		names[i] = string(get(i).Name())
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}
