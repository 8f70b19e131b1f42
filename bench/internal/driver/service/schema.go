package service

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	_ "google.golang.org/protobuf/types/known/anypb" // .proto files may import the well-known types
	_ "google.golang.org/protobuf/types/known/apipb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

// schema holds unlinked .proto files under the names by which they are imported. A nil file is one
// that could not be found.
type schema map[string]*descriptorpb.FileDescriptorProto

// method returns the descriptor of package.Service/Method, from the description or else from the
// first node that responds.
func (n *nodes) method(ctx context.Context, name string) (protoreflect.MethodDescriptor, error) {
	s := n.service
	if cached, ok := s.methods.Load(name); ok {
		return cached.(protoreflect.MethodDescriptor), nil
	}
	if s.description.hasSchema() {
		method, err := s.describedMethod(name)
		return method, target.Permanent(err)
	}

	serviceName, _, _ := strings.Cut(name, "/")
	var errs []error
	for i := range n.endpoints {
		files := schema{}
		err := n.withLink(ctx, i, func(l *link) error { return files.reflect(ctx, l, serviceName) })
		if status.Code(err) == codes.Unimplemented {
			err = target.Permanent(fmt.Errorf("the server does not offer reflection: set %s to the .proto file of %s",
				s.key("proto"), serviceName))
		}
		if err == nil {
			linked, err := files.link()
			if err != nil {
				return nil, target.Permanent(fmt.Errorf("the server's reflection is unusable: set %s to the .proto file of %s (%w)",
					s.key("proto"), serviceName, err))
			}
			method, err := s.findMethod(linked, name)
			return method, target.Permanent(err)
		}
		err = fmt.Errorf("endpoint %s: %w", n.connection.Endpoints[i], n.explain(err, 0))
		if load.IsPermanent(err) {
			return nil, err
		}
		errs = append(errs, err)
	}
	return nil, n.unreachableError(errs)
}

// hasSchema reports whether gRPC calls can do without server reflection.
func (d *Description) hasSchema() bool { return !d.Proto.IsZero() || !d.Protoset.IsZero() }

// describedMethod returns a method from the description's .proto file or descriptor set.
func (s *Service) describedMethod(name string) (protoreflect.MethodDescriptor, error) {
	dir, err := filepath.Abs(s.options.Dir)
	if err != nil {
		return nil, err
	}
	inDir := func(path string) string {
		if filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(dir, path)
	}

	var linked *protoregistry.Files
	d, key := s.description, "proto"
	compiler := &protoCompiler{importPaths: s.options.ImportPaths, protosetKey: s.key("protoset")}
	switch {
	case !d.Protoset.IsZero():
		key = "protoset"
		linked, err = readProtoset(inDir(d.Protoset.Value))
	case strings.Contains(d.Proto.Value, "{"):
		linked, err = compiler.compile(inDir("proto"), []byte(d.Proto.Value))
	default:
		linked, err = compiler.compileFile(inDir(d.Proto.Value))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.key(key), err)
	}
	return s.findMethod(linked, name)
}

// readProtoset links the files of an encoded FileDescriptorSet.
func readProtoset(path string) (*protoregistry.Files, error) {
	encoded, err := os.ReadFile(path) //nolint:gosec // the user chose this file
	if err != nil {
		return nil, err
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(encoded, &set); err != nil || len(set.GetFile()) == 0 {
		return nil, fmt.Errorf("%s is not a descriptor set: write one with %s", path, protosetCommand)
	}
	files := schema{}
	for _, file := range set.GetFile() {
		files[file.GetName()] = file
	}
	return files.link()
}

const protosetCommand = "protoc --include_imports --descriptor_set_out=FILE"

// findMethod returns and caches one of the methods in the files.
func (s *Service) findMethod(linked *protoregistry.Files, name string) (protoreflect.MethodDescriptor, error) {
	serviceName, methodName, _ := strings.Cut(name, "/")
	descriptor, _ := linked.FindDescriptorByName(protoreflect.FullName(serviceName)) // nil if there is none
	service, ok := descriptor.(protoreflect.ServiceDescriptor)
	if !ok {
		var names []string
		for file := range linked.RangeFiles {
			for i := range file.Services().Len() {
				names = append(names, string(file.Services().Get(i).FullName()))
			}
		}
		return nil, noServiceError(serviceName, names)
	}
	methods := service.Methods()
	method := methods.ByName(protoreflect.Name(methodName))
	if method == nil {
		return nil, fmt.Errorf("%s has no method %s (it has %s)", serviceName, methodName,
			listNames(methods.Len(), methods.Get))
	}
	s.methods.Store(name, method)
	return method, nil
}

func noServiceError(name string, known []string) error {
	slices.Sort(known)
	return fmt.Errorf("there is no service %s among [%s]", name, strings.Join(known, ", "))
}

// typeReference is a place in a file that names a message or an enum.
type typeReference struct {
	file  *descriptorpb.FileDescriptorProto
	scope protoreflect.FullName
	name  *string                            // points into the file
	field *descriptorpb.FieldDescriptorProto // nil for the request or the response of a method
}

// candidates returns the full names that the reference can mean, innermost first.
func (r typeReference) candidates() (names []protoreflect.FullName) {
	if full, isQualified := strings.CutPrefix(*r.name, "."); isQualified {
		return []protoreflect.FullName{protoreflect.FullName(full)}
	}
	for scope := r.scope; scope != ""; scope = scope.Parent() {
		names = append(names, scope+"."+protoreflect.FullName(*r.name))
	}
	return append(names, protoreflect.FullName(*r.name))
}

// typeIndex lists where the types of a schema are defined and used.
type typeIndex struct {
	definedIn  map[protoreflect.FullName]string // the name of the file
	references []typeReference
}

func (s schema) index() *typeIndex {
	x := &typeIndex{definedIn: map[protoreflect.FullName]string{}}
	for _, name := range slices.Sorted(maps.Keys(s)) {
		file := s[name]
		scope := protoreflect.FullName(file.GetPackage())
		x.add(file, scope, file.GetMessageType(), file.GetEnumType())
		for _, service := range file.GetService() {
			for _, method := range service.GetMethod() {
				x.refer(typeReference{file: file, scope: scope, name: method.InputType})
				x.refer(typeReference{file: file, scope: scope, name: method.OutputType})
			}
		}
	}
	return x
}

func (x *typeIndex) add(
	file *descriptorpb.FileDescriptorProto, scope protoreflect.FullName,
	messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto,
) {
	for _, enum := range enums {
		x.definedIn[scope.Append(protoreflect.Name(enum.GetName()))] = file.GetName()
	}
	for _, message := range messages {
		name := scope.Append(protoreflect.Name(message.GetName()))
		x.definedIn[name] = file.GetName()
		x.add(file, name, message.GetNestedType(), message.GetEnumType())
		for _, field := range message.GetField() {
			x.refer(typeReference{file: file, scope: name, name: field.TypeName, field: field})
		}
	}
}

func (x *typeIndex) refer(r typeReference) {
	if r.name != nil && *r.name != "" {
		x.references = append(x.references, r)
	}
}

// resolve returns the full name of the type that a reference means and the file that defines it, or
// empty strings. That file may be one of the well-known ones, even if the schema lacks it.
func (x *typeIndex) resolve(r typeReference) (name protoreflect.FullName, file string) {
	for _, name := range r.candidates() {
		if file, ok := x.definedIn[name]; ok {
			return name, file
		}
		known, _ := protoregistry.GlobalFiles.FindDescriptorByName(name) // nil if there is none
		if known != nil && isWellKnown(known.ParentFile().Path()) {
			return name, known.ParentFile().Path()
		}
	}
	return "", ""
}

// isWellKnown reports whether a file is one of those that come with protobuf.
func isWellKnown(file string) bool { return strings.HasPrefix(file, "google/protobuf/") }

// wellKnownFile returns the well-known file with the given name, or nil.
func wellKnownFile(name string) protoreflect.FileDescriptor {
	if !isWellKnown(name) {
		return nil
	}
	file, _ := protoregistry.GlobalFiles.FindFileByPath(name) // nil if there is none
	return file
}

// link links descriptors that a compiler has produced, and consumes the schema. Types that no file
// defines become placeholders, because a call may not need them.
//
// It first adds what grpc-js omits from its descriptors: the scopes of type names, and the imports.
func (s schema) link() (*protoregistry.Files, error) {
	index := s.index()
	for _, r := range index.references {
		name, file := index.resolve(r)
		if name == "" {
			continue
		}
		*r.name = "." + string(name)
		if file != r.file.GetName() && !slices.Contains(r.file.GetDependency(), file) {
			r.file.Dependency = append(r.file.Dependency, file)
		}
	}

	linked := new(protoregistry.Files)
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if err := s.linkFile(name, linked); err != nil {
			return nil, err
		}
	}
	return linked, nil
}

// linkFile registers a file after its imports, and removes it from the schema.
func (s schema) linkFile(name string, linked *protoregistry.Files) error {
	if _, err := linked.FindFileByPath(name); err == nil {
		return nil
	}
	source := s[name]
	delete(s, name) // ends a cycle of imports
	if source == nil {
		if wellKnown := wellKnownFile(name); wellKnown != nil {
			return linked.RegisterFile(wellKnown)
		}
		return nil
	}
	for _, imported := range source.GetDependency() {
		if err := s.linkFile(imported, linked); err != nil {
			return err
		}
	}
	file, err := protodesc.FileOptions{AllowUnresolvable: true}.New(source, linked)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return linked.RegisterFile(file)
}
