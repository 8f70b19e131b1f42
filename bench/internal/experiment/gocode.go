package experiment

import (
	"bytes"
	"cmp"
	"fmt"
	"go/format"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// goVariable is one variable declaration in goFileTemplate.
type goVariable struct {
	// Name is the name of the variable.
	Name string
	// Titles identifies the variants that have these settings.
	Titles []string
	// Lines holds the lines of Go code for each field of the generated Settings type. The key
	// "Unmapped" holds the settings that correspond to no library option.
	Lines map[string][]string
}

var goFileTemplate = template.Must(template.New("").Parse(
	`// Package settings configures etcd's raft package and gRPC. Comments name the raftlab settings.
package settings

import (
	"go.etcd.io/raft/v3"
	"google.golang.org/grpc"
)

// Settings configures a service that is built on Raft and gRPC.
type Settings struct {
	// Raft still needs ID and Storage. Clear AsyncStorageWrites if you use a Ready/Advance loop.
	Raft raft.Config
	// PeerServer and PeerDial configure the two ends of connections between nodes.
	PeerServer []grpc.ServerOption
	PeerDial   []grpc.DialOption
	// ClientServer and ClientDial configure the two ends of connections from clients.
	ClientServer []grpc.ServerOption
	ClientDial   []grpc.DialOption
}
{{define "lines"}}{{range .}}
		{{.}}{{end}}
	}{{end}}
{{- range .}}
// {{.Name}} holds the settings of:
{{- range .Titles}}
//   - {{.}}
{{- end}}
//
// These settings have no equivalent library option:
{{- range .Lines.Unmapped}}
//   - {{.}}
{{- end}}
var {{.Name}} = Settings{
	Raft: raft.Config{ {{- template "lines" .Lines.Raft}},
	PeerServer: []grpc.ServerOption{ {{- template "lines" .Lines.PeerServer}},
	PeerDial: []grpc.DialOption{ {{- template "lines" .Lines.PeerDial}},
	ClientServer: []grpc.ServerOption{ {{- template "lines" .Lines.ClientServer}},
	ClientDial: []grpc.DialOption{ {{- template "lines" .Lines.ClientDial}},
}
{{end}}`))

// GoCode translates the settings of variants into a Go file that depends only on the raft and grpc
// packages. Variants with the same code share a variable, and the settings in a variant's Params
// are marked as compared.
//
// External clusters and other targets are omitted, because they don't have these settings. If no
// variant remains, GoCode returns "". It returns an error if a recorded value is no longer valid.
func GoCode(variants ...*results.Variant) (string, error) {
	var variables []goVariable
	for _, v := range variants {
		s, ok, err := recordedSettings(v)
		if err != nil {
			return "", err
		}
		if !ok {
			continue
		}

		lines := goLines(s.Effective(), v)
		i := slices.IndexFunc(variables, func(other goVariable) bool { return reflect.DeepEqual(other.Lines, lines) })
		if i < 0 {
			i = len(variables)
			variables = append(variables, goVariable{Name: fmt.Sprintf("Best%d", i+1), Lines: lines})
		}
		// The title goes into a line comment, so it must not contain a newline.
		title := strings.Join(strings.Fields(v.ID+" "+v.Name), " ")
		variables[i].Titles = append(variables[i].Titles, title)
	}
	if len(variables) == 0 {
		return "", nil
	}

	var source bytes.Buffer
	if err := goFileTemplate.Execute(&source, variables); err != nil {
		return "", err
	}
	formatted, err := format.Source(source.Bytes())
	return string(formatted), err
}

// recordedSettings reconstructs the settings of a recorded variant. ok is false unless raftbench
// started raftkv nodes for it. This program may not even know another target.
func recordedSettings(v *results.Variant) (s Settings, ok bool, err error) {
	s = DefaultSettings(NewRegistry())
	if !v.Target().RunsNodes() {
		return s, false, nil
	}
	for key, value := range v.Config {
		// Older versions had other settings, and other formats for value-size.
		if _, known := s.lookup(key); !known || key == "value-size" {
			continue
		}
		if err := s.Set(key, value); err != nil {
			return s, false, fmt.Errorf("the run was recorded by a version with different settings: %w", err)
		}
	}
	return s, s.startsNodes(), nil
}

// clientSettings are the settings that configure the clients of a service.
var clientSettings = []string{"calls", "read", "conns"}

// goLines returns the value of goVariable.Lines. The Source of each setting names the library
// options that it corresponds to.
func goLines(s Settings, v *results.Variant) map[string][]string {
	lines := map[string][]string{}
	raftComments := map[string]string{}
	for _, field := range s.All() {
		if _, ok := v.Config[field.Name]; !ok {
			continue // the run is older than the setting, so today's default was not measured
		}
		label := field.Name + "=" + field.String()
		if _, ok := v.Params[field.Name]; ok {
			label += ", compared"
		}

		for source := range strings.SplitSeq(field.Source, ", ") {
			raftField, isRaftOption := strings.CutPrefix(source, "raft.Config.")
			grpcOption, isGRPCOption := strings.CutPrefix(source, "grpc.")
			switch {
			case isRaftOption:
				raftComments[raftField] = " // " + label
			case isGRPCOption:
				addGRPCOption(lines, grpcOption, field.String(), " // "+label)
			case !s.Uses(field.Name), field.String() == "0":
				// The setting has no effect, or is left to the Go runtime.
			case source != "", field.IsStrategy, slices.Contains(clientSettings, field.Name):
				lines["Unmapped"] = append(lines["Unmapped"], label+": "+cmp.Or(source, firstClause(field.Usage)))
			}
		}
	}

	config := reflect.ValueOf(s.Node.Raft())
	for i := range config.NumField() {
		name := config.Type().Field(i).Name
		value := config.Field(i)
		if name != "ID" && !value.IsZero() {
			lines["Raft"] = append(lines["Raft"], fmt.Sprintf("%s: %v,%s", name, value, raftComments[name]))
		}
	}
	return lines
}

// firstClause shortens a help text to the part before its first punctuation mark.
func firstClause(usage string) string {
	if i := strings.IndexAny(usage, ".:;("); i > 0 {
		return strings.TrimSpace(usage[:i])
	}
	return usage
}

// addGRPCOption adds a gRPC option, such as "MaxRecvMsgSize (peer port)", to both ends of the
// connections that it affects. An option that names no port affects both ports.
func addGRPCOption(lines map[string][]string, option, value, comment string) {
	option, port, _ := strings.Cut(option, " ")
	if size, err := setting.ParseSize(value); err == nil {
		value = strconv.FormatInt(int64(size), 10)
	}
	if value == "0" || value == "none" {
		return // keep gRPC's default
	}

	server := fmt.Sprintf("grpc.%s(%s),%s", option, value, comment)
	dial := fmt.Sprintf("grpc.With%s(%s),%s", option, value, comment)
	switch option {
	case "MaxRecvMsgSize", "NumStreamWorkers":
		dial = ""
	case "UseCompressor":
		comment += "; import the compressor, or register it with encoding.RegisterCompressor"
		server = ""
		dial = fmt.Sprintf("grpc.WithDefaultCallOptions(grpc.UseCompressor(%q)),%s", value, comment)
	}

	add := func(field, line string) {
		if line != "" {
			lines[field] = append(lines[field], line)
		}
	}
	if port == "" || port == "(peer port)" {
		add("PeerServer", server)
		add("PeerDial", dial)
	}
	if port == "" || port == "(client port)" {
		add("ClientServer", server)
		add("ClientDial", dial)
	}
}
