package service

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// wellKnownName returns the name of a message within the package google.protobuf, or "" if it
// belongs to another.
func wellKnownName(message protoreflect.MessageDescriptor) protoreflect.Name {
	if message.FullName().Parent() != "google.protobuf" {
		return ""
	}
	return message.Name()
}

// hasSpecialJSON reports whether the JSON form of a message is anything but an object of its
// fields; see https://protobuf.dev/programming-guides/json/.
func hasSpecialJSON(message protoreflect.MessageDescriptor) bool {
	others := []protoreflect.Name{"Any", "Duration", "FieldMask", "ListValue", "Struct", "Timestamp"}
	return scalarField(message) != nil || slices.Contains(others, wellKnownName(message))
}

// scalarField returns the field that a JSON string sets in a wrapper type or in a Value. It returns
// nil for any other message.
func scalarField(message protoreflect.MessageDescriptor) protoreflect.FieldDescriptor {
	switch name := wellKnownName(message); {
	case name == "Value":
		return message.Fields().ByName("string_value")
	case strings.HasSuffix(string(name), "Value"):
		return message.Fields().ByName("value")
	default:
		return nil
	}
}

// wellKnown is like message for a type that has a special JSON form.
func (c *compiler) wellKnown(message protoreflect.MessageDescriptor, text []byte) (template, error) {
	if !hasHoles(string(text)) {
		encoded, err := c.constant(message, text)
		return template{{text: encoded}}, err
	}
	fields := message.Fields()
	var object map[string]json.RawMessage
	isObject := json.Unmarshal(text, &object) == nil

	switch name := wellKnownName(message); {
	case name == "Any" && isObject:
		return c.packed(message, object)
	case name == "Struct":
		return c.field(fields.ByName("fields"), text)
	case name == "ListValue":
		return c.field(fields.ByName("values"), text)
	case name == "Value" && isObject:
		return c.field(fields.ByName("struct_value"), text)
	case name == "Value" && isJSON(string(text)):
		return c.field(fields.ByName("list_value"), text)
	case scalarField(message) == nil:
		return nil, fmt.Errorf("a %s cannot hold the placeholder in %s", message.FullName(), text)
	case len(object) == 1 && object["value"] != nil: // a wrapper that is written as the message that it is
		return c.field(scalarField(message), object["value"])
	default:
		return c.field(scalarField(message), text)
	}
}

// packed returns the template of an Any, given the members of its JSON object.
func (c *compiler) packed(message protoreflect.MessageDescriptor, object map[string]json.RawMessage) (template, error) {
	var url string
	if err := json.Unmarshal(object["@type"], &url); err != nil {
		return nil, fmt.Errorf(`a %s needs a string named "@type"`, message.FullName())
	}
	contentType, err := c.types.FindMessageByURL(url)
	if err != nil {
		return nil, fmt.Errorf("the type %s is not among the imports of the service: %w", url, err)
	}

	text := object["value"]
	if !hasSpecialJSON(contentType.Descriptor()) {
		delete(object, "@type")
		if text, err = json.Marshal(object); err != nil {
			return nil, err
		}
	}
	content, err := c.message(contentType.Descriptor(), text)
	fields := message.Fields()
	return template{
		{text: tagOf(fields.ByName("type_url"), protowire.BytesType), field: template{{text: url}}},
		{text: tagOf(fields.ByName("value"), protowire.BytesType), field: content},
	}, err
}

// messageTypes finds the types that an Any can hold: those that a service's file imports, and all
// that this program knows, which include the well-known ones.
type messageTypes struct{ *dynamicpb.Types }

// FindMessageByURL implements protoregistry.MessageTypeResolver.
func (t messageTypes) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if found, err := t.Types.FindMessageByURL(url); err == nil {
		return found, nil
	}
	return protoregistry.GlobalTypes.FindMessageByURL(url)
}
