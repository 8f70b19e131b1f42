package service

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"raftlab/bench/target"
)

// reflect adds the file that defines a service, and its imports, by server reflection.
func (s schema) reflect(ctx context.Context, l *link, service string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	response, err := askForSymbol(ctx, l, service)
	if err != nil {
		return err
	}
	if response.GetErrorResponse() == nil {
		if err := s.addReflected(ctx, l, response); err != nil {
			return err
		}
		return s.addUndeclaredImports(ctx, l)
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

// addUndeclaredImports asks for the types that the files use without importing them, as those of
// grpc-js do.
func (s schema) addUndeclaredImports(ctx context.Context, l *link) error {
	asked := map[protoreflect.FullName]bool{}
	for {
		index := s.index()
		var unknown []protoreflect.FullName
		for _, r := range index.references {
			if name, _ := index.resolve(r); name == "" {
				unknown = append(unknown, r.candidates()...)
			}
		}
		i := slices.IndexFunc(unknown, func(name protoreflect.FullName) bool { return !asked[name] })
		if i < 0 {
			return nil
		}
		asked[unknown[i]] = true
		response, err := askForSymbol(ctx, l, string(unknown[i]))
		if err == nil {
			err = s.addReflected(ctx, l, response)
		}
		if err != nil && status.Code(err) != codes.NotFound {
			return err
		}
	}
}

func askForSymbol(ctx context.Context, l *link, symbol string) (*reflectionv1.ServerReflectionResponse, error) {
	return askReflection(ctx, l, &reflectionv1.ServerReflectionRequest{
		MessageRequest: &reflectionv1.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: symbol},
	})
}

// askReflection makes one request of the reflection service. On the wire, a stream with one request
// and one response is a unary call, and both versions of the service have the same messages.
func askReflection(
	ctx context.Context, l *link, request *reflectionv1.ServerReflectionRequest,
) (response *reflectionv1.ServerReflectionResponse, err error) {
	response = new(reflectionv1.ServerReflectionResponse)
	for _, version := range []string{"v1", "v1alpha"} {
		method := "/grpc.reflection." + version + ".ServerReflection/ServerReflectionInfo"
		if err = l.grpc.invoke(ctx, method, request, response); status.Code(err) != codes.Unimplemented {
			break
		}
	}
	return response, err
}
