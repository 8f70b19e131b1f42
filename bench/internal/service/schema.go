package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/grpc/codes"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	_ "google.golang.org/protobuf/types/known/anypb" // .proto files may import the well-known types
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

// schema holds unlinked .proto files under the names by which they are imported.
//
// Imports that cannot be found are tolerated, because most of them only define options, such as
// those of grpc-gateway. That is why this package does not use protocompile's linker.
type schema map[string]*descriptorpb.FileDescriptorProto

// method returns the descriptor of package.Service/Method, from the .proto file or else from the
// first node that responds.
func (n *nodes) method(ctx context.Context, name string) (protoreflect.MethodDescriptor, error) {
	s := n.service
	if cached, ok := s.methods.Load(name); ok {
		return cached.(protoreflect.MethodDescriptor), nil
	}
	if !s.description.Proto.IsZero() {
		method, err := s.methodFromProto(name)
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
			method, err := s.findMethod(files, name)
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

func (s *Service) methodFromProto(name string) (protoreflect.MethodDescriptor, error) {
	dir, err := filepath.Abs(s.options.Dir)
	if err != nil {
		return nil, err
	}
	files := schema{}
	if source := s.description.Proto.Value; strings.Contains(source, "{") {
		err = files.parse("proto", filepath.Join(dir, "proto"), source, s.options.ImportPaths)
	} else {
		if !filepath.IsAbs(source) {
			source = filepath.Join(dir, source)
		}
		err = files.read(filepath.Base(source), source, s.options.ImportPaths)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.key("proto"), err)
	}
	return s.findMethod(files, name)
}

// findMethod links the files, and returns and caches one of their methods.
func (s *Service) findMethod(files schema, name string) (protoreflect.MethodDescriptor, error) {
	linked := new(protoregistry.Files)
	for file := range files {
		if err := files.link(file, linked); err != nil {
			return nil, err
		}
	}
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

// reflect adds the file that defines a service, and its imports, by server reflection.
func (s schema) reflect(ctx context.Context, l *link, service string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	response, err := askReflection(ctx, l, &reflectionv1.ServerReflectionRequest{
		MessageRequest: &reflectionv1.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: service},
	})
	if err != nil {
		return err
	}
	if response.GetErrorResponse() == nil {
		return s.addReflected(ctx, l, response)
	}

	response, err = askReflection(ctx, l, &reflectionv1.ServerReflectionRequest{
		MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{ListServices: "*"},
	})
	if err != nil {
		return err
	}
	var names []string
	for _, known := range response.GetListServicesResponse().GetService() {
		names = append(names, known.GetName())
	}
	return target.Permanent(noServiceError(service, names))
}

// addReflected adds the files of a response, and asks for the imports that it lacks.
func (s schema) addReflected(ctx context.Context, l *link, response *reflectionv1.ServerReflectionResponse) error {
	var imports []string
	for _, encoded := range response.GetFileDescriptorResponse().GetFileDescriptorProto() {
		file := new(descriptorpb.FileDescriptorProto)
		if err := proto.Unmarshal(encoded, file); err != nil {
			return err
		}
		s[file.GetName()] = file
		imports = append(imports, file.GetDependency()...)
	}
	for _, name := range imports {
		if _, asked := s[name]; asked {
			continue
		}
		s[name] = nil
		response, err := askReflection(ctx, l, &reflectionv1.ServerReflectionRequest{
			MessageRequest: &reflectionv1.ServerReflectionRequest_FileByFilename{FileByFilename: name},
		})
		if err != nil {
			return err
		}
		if err := s.addReflected(ctx, l, response); err != nil {
			return err
		}
	}
	return nil
}

// askReflection makes one request of the reflection service. On the wire, a stream with one request
// and one response is a unary call, and both versions of the service have the same messages.
func askReflection(
	ctx context.Context, l *link, request *reflectionv1.ServerReflectionRequest,
) (response *reflectionv1.ServerReflectionResponse, err error) {
	response = new(reflectionv1.ServerReflectionResponse)
	for _, version := range []string{"v1", "v1alpha"} {
		method := "/grpc.reflection." + version + ".ServerReflection/ServerReflectionInfo"
		if err = l.grpc.Invoke(ctx, method, request, response); status.Code(err) != codes.Unimplemented {
			break
		}
	}
	return response, err
}

func (s schema) read(name, path string, importPaths []string) error {
	source, err := os.ReadFile(path) //nolint:gosec // the user chose this file
	if err != nil {
		return err
	}
	return s.parse(name, path, string(source), importPaths)
}

// parse adds a file and those of its imports that it can find.
func (s schema) parse(name, path, source string, importPaths []string) error {
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(source), handler)
	if err != nil {
		return err
	}
	result, err := parser.ResultFromAST(tree, true, handler)
	if err != nil {
		return err
	}
	s[name] = result.FileDescriptorProto()
	var errs []error
	for _, imported := range s[name].GetDependency() {
		if found := findImport(imported, path, importPaths); s[imported] == nil && found != "" {
			errs = append(errs, s.read(imported, found, importPaths))
		}
	}
	return errors.Join(errs...)
}

// findImport returns the path of an imported file, or "". It searches the import paths and the
// directories above the importer. A checkout rarely has the name that imports start with, so for
// a/b/c.proto, it then tries b/c.proto and c.proto.
func findImport(name, importer string, importPaths []string) string {
	if strings.HasPrefix(name, "google/protobuf/") {
		return ""
	}
	dirs := slices.Clone(importPaths)
	for dir := importer; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		dirs = append(dirs, filepath.Dir(dir))
	}
	for more := true; more; _, name, more = strings.Cut(name, "/") {
		for _, dir := range dirs {
			path := filepath.Join(dir, name)
			if _, err := os.Stat(path); err == nil && path != importer {
				return path
			}
		}
	}
	return ""
}

// link registers a file after its imports, and removes it from the schema.
func (s schema) link(name string, linked *protoregistry.Files) error {
	if _, err := linked.FindFileByPath(name); err == nil {
		return nil
	}
	source := s[name]
	delete(s, name) // ends a cycle of imports
	if source == nil {
		if wellKnown, _ := protoregistry.GlobalFiles.FindFileByPath(name); wellKnown != nil {
			return linked.RegisterFile(wellKnown)
		}
		return nil
	}
	for _, imported := range source.GetDependency() {
		if err := s.link(imported, linked); err != nil {
			return err
		}
	}
	file, err := protodesc.FileOptions{AllowUnresolvable: true}.New(source, linked)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return linked.RegisterFile(file)
}
