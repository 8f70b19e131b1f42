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

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// goSettings are the settings of variants for goFile. Lines has those without a counterpart as Own, and
// the others as Go code by field.
type goSettings struct {
	Name   string
	Titles []string
	Lines  map[string][]string
}

var goFile = template.Must(template.New("").Parse(`// Package settings has settings for raft and gRPC. Comments name the settings of raftlab.
package settings

import (
	"go.etcd.io/raft/v3"
	"google.golang.org/grpc"
)

// Settings are those of a service on raft and gRPC.
type Settings struct {
	// Raft lacks ID and Storage. AsyncStorageWrites is not for a loop of Ready and Advance.
	Raft raft.Config
	// Options of the port for the other nodes, and of connections to it.
	PeerServer []grpc.ServerOption
	PeerDial   []grpc.DialOption
	// Options of the port for clients, and of connections to it.
	ClientServer []grpc.ServerOption
	ClientDial   []grpc.DialOption
}
{{define "lines"}}{{range .}}
		{{.}}{{end}}
	}{{end}}
{{- range .}}
// {{.Name}} has the settings of:
{{- range .Titles}}
//   - {{.}}
{{- end}}
//
// No option has these:
{{- range .Lines.Own}}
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

// GoCode returns the settings of variants as a Go file for raft and gRPC alone. Equal variants share
// their code. A variant's Params are the compared settings. GoCode leaves out external clusters and
// systems, because their settings are unknown, and is empty without any other variant.
func GoCode(variants ...*results.Variant) (string, error) {
	var all []goSettings
	for _, v := range variants {
		s := DefaultSettings()
		if s.Set("target", cmp.Or(v.Config["target"], s.Target)) != nil || driver.LookupSystem(s.Target) != nil {
			continue // a system of this program or of another
		}
		for key, value := range v.Config {
			// Older versions had other settings, and other forms of value-size.
			if _, known := s.setting(key); !known || key == "value-size" {
				continue
			}
			if err := s.Set(key, value); err != nil {
				return "", fmt.Errorf("another version made this run, whose settings have changed: %w", err)
			}
		}
		if s.Cluster.Topology == cluster.External {
			continue
		}
		lines := s.effective().goLines(v.Params)
		i := slices.IndexFunc(all, func(g goSettings) bool { return reflect.DeepEqual(g.Lines, lines) })
		if i < 0 {
			i, all = len(all), append(all, goSettings{Name: fmt.Sprintf("Best%d", len(all)+1), Lines: lines})
		}
		all[i].Titles = append(all[i].Titles, strings.Join(strings.Fields(v.ID+" "+v.Name), " ")) // one line
	}
	if len(all) == 0 {
		return "", nil
	}
	var b bytes.Buffer
	if err := goFile.Execute(&b, all); err != nil {
		return "", err
	}
	file, err := format.Source(b.Bytes())
	return string(file), err
}

// clientSettings concern the clients of a service.
var clientSettings = []string{"calls", "read", "conns"}

// goLines returns the lines of goSettings. The tags of the settings name their counterparts.
func (s Settings) goLines(compared map[string]string) map[string][]string {
	lines, raftComments := map[string][]string{}, map[string]string{}
	for _, k := range s.All() {
		name := k.Name + " " + k.String()
		if _, ok := compared[k.Name]; ok {
			name += ", compared"
		}
		usage := k.Usage
		if i := strings.IndexAny(usage, ".:;("); i > 0 {
			usage = strings.TrimSpace(usage[:i])
		}
		for source := range strings.SplitSeq(k.Source, ", ") {
			field, ofRaft := strings.CutPrefix(source, "raft.Config.")
			option, ofGRPC := strings.CutPrefix(source, "grpc.")
			switch {
			case ofRaft:
				raftComments[field] = " // " + name
			case ofGRPC:
				addOption(lines, option, k.String(), " // "+name)
			case !s.uses(k.Name), k.String() == "0": // no effect, or left to Go
			case source != "", k.IsStrategy, slices.Contains(clientSettings, k.Name):
				lines["Own"] = append(lines["Own"], name+": "+cmp.Or(source, usage))
			}
		}
	}
	config := reflect.ValueOf(s.Node.Raft())
	for i := range config.NumField() {
		name, value := config.Type().Field(i).Name, config.Field(i)
		if name != "ID" && !value.IsZero() {
			lines["Raft"] = append(lines["Raft"], fmt.Sprintf("%s: %v,%s", name, value, raftComments[name]))
		}
	}
	return lines
}

// addOption adds an option of gRPC, such as "MaxRecvMsgSize (peer port)", to both ends of the affected
// connections.
func addOption(lines map[string][]string, option, value, comment string) {
	option, port, _ := strings.Cut(option, " ")
	if n, err := setting.ParseSize(value); err == nil {
		value = strconv.FormatInt(int64(n), 10)
	}
	if value == "0" || value == "none" {
		return // gRPC's own choice
	}
	server, dial := "grpc."+option+"("+value+"),"+comment, "grpc.With"+option+"("+value+"),"+comment
	switch option {
	case "MaxRecvMsgSize", "NumStreamWorkers":
		dial = ""
	case "UseCompressor":
		comment += "; import it, or register it with gRPC's encoding"
		server, dial = "", fmt.Sprintf("grpc.WithDefaultCallOptions(grpc.UseCompressor(%q)),%s", value, comment)
	}
	for _, end := range []struct{ field, port, line string }{
		{"PeerServer", "(peer port)", server},
		{"PeerDial", "(peer port)", dial},
		{"ClientServer", "(client port)", server},
		{"ClientDial", "(client port)", dial},
	} {
		if end.line != "" && (port == "" || port == end.port) {
			lines[end.field] = append(lines[end.field], end.line)
		}
	}
}

// habits are what a service of one's own does in place of settings, or in addition to an option.
var habits = map[string]string{
	"compression":    "no grpc.UseCompressor, unless the link is slow",
	"grpc-server":    "send many operations on one stream",
	"peer-fast-path": "none in grpc-go; raftkv has its own HTTP/2 code for this",
	"gomaxprocs":     "runtime.GOMAXPROCS, if nodes share cores",
	"peer-transport": "send Raft messages on one stream",
	"batching":       "put waiting commands into one Raft proposal",
	"packing":        "put a proposal's commands into one Raft entry",
	"chunking":       "send large appends in pieces",
	"codec":          "encode values without copying them",
	"lanes":          "give heartbeats a connection of their own",
	"chunk-size":     "size of the pieces of large appends",
	"conns":          "connections that the clients of a process share",
}

// Counterpart returns a setting's equivalent in other services: an option of a library, or a habit.
// It is empty if there is none.
func Counterpart(setting string) string {
	if habit := habits[setting]; habit != "" {
		return habit
	}
	s := DefaultSettings()
	k, _ := s.setting(setting)
	option, _, _ := strings.Cut(k.Source, " (") // the port
	option, _, _ = strings.Cut(option, ", ")    // the same for connections
	return option
}
