package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// missingType stands in for every type whose import was not found. missingFile defines it.
const (
	missingType = "raftlab.missing.Type"
	missingFile = "raftlab/missing.proto"
)

// protoCompiler compiles one .proto file and its imports with protocompile.
//
// Unlike protoc, it tolerates imports that it cannot find. Most of them only define options, such
// as those of grpc-gateway, and a call rarely uses all messages of a file.
type protoCompiler struct {
	importPaths []string
	protosetKey string // how the user would set Description.Protoset

	files  schema
	parsed map[string]parser.Result
	names  map[string]string // from the path of each file to the first name under which it was imported
}

func (c *protoCompiler) compileFile(path string) (*protoregistry.Files, error) {
	source, err := os.ReadFile(path) //nolint:gosec // the user chose this file
	if err != nil {
		return nil, err
	}
	if set := new(descriptorpb.FileDescriptorSet); proto.Unmarshal(source, set) == nil && len(set.GetFile()) > 0 &&
		strings.HasSuffix(set.GetFile()[0].GetName(), ".proto") {
		return nil, fmt.Errorf("%s is a descriptor set: use %s instead", path, c.protosetKey)
	}
	return c.compile(path, source)
}

// compile compiles source as if it were the content of the file at an absolute path.
func (c *protoCompiler) compile(path string, source []byte) (*protoregistry.Files, error) {
	c.files, c.parsed, c.names = schema{}, map[string]parser.Result{}, map[string]string{}
	root := filepath.Base(path)
	if err := c.parse(root, path, source); err != nil {
		return nil, err
	}
	c.replaceMissingTypes()

	compiler := protocompile.Compiler{Resolver: protocompile.ResolverFunc(c.open)}
	compiled, err := compiler.Compile(context.Background(), root)
	if err != nil {
		return nil, err
	}
	return filesOf(compiled[0])
}

// filesOf returns a registry of a file and everything that it imports.
func filesOf(root protoreflect.FileDescriptor) (*protoregistry.Files, error) {
	files := new(protoregistry.Files)
	for queue := []protoreflect.FileDescriptor{root}; len(queue) > 0; queue = queue[1:] {
		file := queue[0]
		if _, err := files.FindFileByPath(file.Path()); err == nil {
			continue
		}
		if err := files.RegisterFile(file); err != nil {
			return nil, err
		}
		for i := range file.Imports().Len() {
			queue = append(queue, file.Imports().Get(i).FileDescriptor)
		}
	}
	return files, nil
}

// editionPattern matches the declaration of a file's edition, even if the rest does not parse.
var editionPattern = regexp.MustCompile(`(?m)^\s*edition\s*=\s*["'](\w+)["']`)

// parse adds a file and those of its imports that it can find.
func (c *protoCompiler) parse(name, path string, source []byte) error {
	if match := editionPattern.FindSubmatch(source); match != nil {
		edition := descriptorpb.Edition(descriptorpb.Edition_value["EDITION_"+string(match[1])])
		if !protocompile.IsEditionSupported(edition) {
			return fmt.Errorf("%s has edition %s, which the built-in compiler lacks: run %s, and set %s to that file",
				name, match[1], protosetCommand, c.protosetKey)
		}
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, bytes.NewReader(source), handler)
	if err != nil {
		return err
	}
	result, err := parser.ResultFromAST(tree, true, handler)
	if err != nil {
		return err
	}
	file := result.FileDescriptorProto()
	dropExtensions(file.ProtoReflect())
	c.files[name], c.parsed[name], c.names[path] = file, result, name

	var errs []error
	for i, imported := range file.GetDependency() {
		found := findImport(imported, path, c.importPaths)
		switch {
		case c.names[found] != "": // under two names, its types would be defined twice
			file.Dependency[i] = c.names[found]
		case found != "" && c.files[imported] == nil:
			source, err := os.ReadFile(found) //nolint:gosec // the user's file imports it
			if err == nil {
				err = c.parse(imported, found, source)
			}
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// dropExtensions removes the extensions and the custom options from a part of an unlinked file.
// Neither affects the encoding of a call.
func dropExtensions(m protoreflect.Message) {
	isCustom := func(option *descriptorpb.UninterpretedOption) bool {
		return slices.ContainsFunc(option.GetName(), (*descriptorpb.UninterpretedOption_NamePart).GetIsExtension)
	}
	for field, value := range m.Range {
		switch {
		case field.Message() == nil:
		case field.Name() == "extension":
			m.Clear(field)
		case !field.IsList():
			dropExtensions(value.Message())
		default:
			list, kept := value.List(), 0
			for i := range list.Len() {
				element := list.Get(i)
				if option, ok := element.Message().Interface().(*descriptorpb.UninterpretedOption); !ok {
					dropExtensions(element.Message())
				} else if isCustom(option) {
					continue
				}
				list.Set(kept, element)
				kept++
			}
			list.Truncate(kept)
		}
	}
}

// replaceMissingTypes substitutes missingType for the types that a missing import may define.
func (c *protoCompiler) replaceMissingTypes() {
	index := c.files.index()
	for _, r := range index.references {
		if name, _ := index.resolve(r); name != "" || !c.seesMissingImport(r.file) {
			continue
		}
		*r.name = "." + missingType
		if r.field != nil {
			r.field.Options = nil // they may suit only an enum
		}
	}
}

// seesMissingImport reports whether a file imports a missing one, itself or through a public
// import.
func (c *protoCompiler) seesMissingImport(file *descriptorpb.FileDescriptorProto) bool {
	visible := slices.Clone(file.GetDependency())
	for i := 0; i < len(visible); i++ {
		imported := c.files[visible[i]]
		if imported == nil && wellKnownFile(visible[i]) == nil {
			return true
		}
		for _, public := range imported.GetPublicDependency() {
			if name := imported.GetDependency()[public]; !slices.Contains(visible, name) {
				visible = append(visible, name)
			}
		}
	}
	return false
}

// open implements protocompile.Resolver.
func (c *protoCompiler) open(name string) (protocompile.SearchResult, error) {
	if result := c.parsed[name]; result != nil {
		return protocompile.SearchResult{ParseResult: result}, nil
	}
	if known := wellKnownFile(name); known != nil {
		return protocompile.SearchResult{Desc: known}, nil
	}
	source := `import public "` + missingFile + `";`
	if name == missingFile {
		source = "package raftlab.missing; message Type {}"
	}
	return protocompile.SearchResult{Source: strings.NewReader(`syntax = "proto3"; ` + source)}, nil
}

// findImport returns the path of an imported file, or "". It searches the import paths and the
// directories above the importer. A checkout rarely has the name that imports start with, so for
// a/b/c.proto, it then tries b/c.proto and c.proto.
func findImport(name, importer string, importPaths []string) string {
	if isWellKnown(name) {
		return ""
	}
	dirs := slices.Clone(importPaths)
	for dir := importer; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		dirs = append(dirs, filepath.Dir(dir))
	}
	for more := true; more; _, name, more = strings.Cut(name, "/") {
		for _, dir := range dirs {
			path, _ := filepath.Abs(filepath.Join(dir, name)) // if that fails, so does Stat
			if _, err := os.Stat(path); err == nil && path != importer {
				return path
			}
		}
	}
	return ""
}
