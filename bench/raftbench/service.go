package raftbench

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/service"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/secret"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// serviceTarget is the name of the target that --put describes.
const serviceTarget = "service"

// serviceFlags describe a running service on the command line, as a target file would. Those for
// credentials are named as in curl and ghz.
type serviceFlags struct {
	description service.Description
	headers     []string
	importPaths []string
	user        string // NAME[:PASSWORD]

	// needsPut names the flags that have no effect without --put.
	needsPut []string
}

func (f *serviceFlags) register(flags *pflag.FlagSet) {
	d := &f.description
	flags.StringVar(&d.Put.Value, "put", "", "`CALL` that writes a key to the service at --endpoints: "+
		"package.Service/Method for gRPC, 'PUT /kv/${key}' for HTTP, or 'redis SET ${key} ${value}'; "+
		"a gRPC method may be followed by a JSON request, and an HTTP path by a request body")

	described := pflag.NewFlagSet("", pflag.ContinueOnError)
	described.StringVar(&d.Get.Value, "get", "", "`CALL` that reads ${key} (default: measure only puts)")
	described.StringVar(&d.Delete.Value, "delete", "", "`CALL` that deletes ${key} (default: leave the run's keys behind)")
	described.StringVar(&d.DeletePrefix.Value, "delete-prefix", "", "`CALL` that deletes the keys that start with ${key}")
	described.StringVar(&d.Scan.Value, "scan", "",
		"`CALL` that reads up to ${limit} keys in the range from ${key} (inclusive) to ${end} (exclusive)")
	described.StringVar(&d.ValueAt.Value, "value-at", "", "`PATH` of the value in the response to --get, "+
		"such as data.value (default: the field named value, or the whole body)")
	described.StringVar(&d.ItemsAt.Value, "items-at", "", "`PATH` of the list in the response to --scan")
	described.StringVar(&d.ErrorAt.Value, "error-at", "",
		"`PATH` of an error field in the response; the call counts as failed unless the field is empty, false or 0. "+
			"Use !PATH for a field that indicates success, such as !ok")
	described.BoolVar(&d.StaleReads, "stale-reads", false,
		"declare that --get may return stale values; skips the check that acknowledged writes can be read back")
	described.StringVar(&d.Proto.Value, "proto", "", ".proto `FILE` of a gRPC service (default: server reflection)")
	described.StringVar(&d.Protoset.Value, "protoset", "",
		"descriptor set `FILE` of a gRPC service, from protoc --include_imports --descriptor_set_out; replaces --proto")
	described.StringSliceVar(&f.importPaths, "import-paths", nil, "`DIRS` to search for the imports of --proto")
	described.StringArrayVarP(&f.headers, "header", "H", nil,
		"send `'NAME: VALUE'` with each call of --put, --get and so on; Host sets gRPC's :authority; "+
			"a value that may be a secret is not recorded")
	described.StringVarP(&f.user, "user", "u", "",
		"`NAME:PASSWORD` for HTTP basic authentication or Redis's AUTH; the password is not recorded")
	described.VisitAll(func(flag *pflag.Flag) { f.needsPut = append(f.needsPut, flag.Name) })
	flags.AddFlagSet(described)
}

// useService registers the target that --put describes, and turns the flags for it into settings.
func (f *runFlags) useService(changed func(flag string) bool) error {
	s := &f.service
	if !changed("put") {
		if i := slices.IndexFunc(s.needsPut, changed); i >= 0 {
			return cli.Usagef("--%s has no effect without --put", s.needsPut[i])
		}
		return nil
	}
	switch {
	case len(f.endpoints) == 0:
		return cli.Usagef("--put requires --endpoints HOST:PORT; for a store that raftbench starts, write a target file")
	case f.chooses("target"):
		return cli.Usagef("--put describes the target, so it cannot be combined with the setting target")
	case changed("import-paths") && !changed("proto"):
		return cli.Usagef("--import-paths has no effect without --proto")
	}

	f.targets = f.targets.Clone() // each experiment of the command registers the service anew
	user, password, _ := strings.Cut(s.user, ":")
	if err := s.registerTarget(f.targets, password); err != nil {
		return cli.Usagef("%w", err)
	}
	// This makes a copy, because the copies of f for other experiments share the array.
	f.set = slices.Concat([]string{"target=" + serviceTarget}, f.set)
	if user != "" {
		f.set = append(f.set, "user="+user)
	}
	if !changed("get") && !f.chooses("op") && !f.chooses("workload") {
		f.set = append(f.set, "op=put")
	}
	return nil
}

// chooses reports whether --set or --vary names a setting.
func (f *runFlags) chooses(name string) bool {
	return slices.ContainsFunc(slices.Concat(f.set, f.vary), func(arg string) bool {
		return strings.HasPrefix(arg, name+"=")
	})
}

func (f *serviceFlags) registerTarget(targets *driver.Registry, password string) error {
	d := f.description
	for _, header := range f.headers {
		d.Headers = append(d.Headers, service.Text{Value: header})
	}
	s, err := service.New(&d, service.Options{
		Name:        serviceTarget,
		ImportPaths: f.importPaths,
		Password:    password,
		FromFlags:   true,
	})
	if err != nil {
		return err
	}
	system := s.System()
	system.Usage = "the service that --put describes"
	system.Settings = reflect.New(reflect.StructOf(s.SettingFields())).Interface()
	setting.SetDefaults(system.Settings)

	return targets.AddSystem(system)
}

// checkGets rejects a workload that needs --get if there is none.
func (f *serviceFlags) checkGets(m *experiment.Matrix) error {
	if f.description.Put.IsZero() || !f.description.Get.IsZero() {
		return nil
	}
	for _, v := range m.Variants {
		s := &v.Settings
		cfg := s.LoadConfig()
		switch {
		case s.Target != serviceTarget, cfg.ReadRatio == 0 && cfg.RMWRatio == 0:
		case s.HasWorkload():
			return cli.Usagef("workload=%s requires --get", s.Workload)
		default:
			return cli.Usagef("op=%s requires --get", s.Op)
		}
	}
	return nil
}

// variableHeader matches a header whose value comes from the environment, apart from its scheme.
var variableHeader = regexp.MustCompile(`^[\w-]+: *((Bearer|Basic) +)?\$\{\w+\}$`)

// redactFlag returns the value of a flag as a run records it, which is without secrets.
func redactFlag(flag, value string) string {
	name, _, hasSecret := strings.Cut(value, ":")
	switch {
	case flag == "user" && hasSecret:
		return name + ":" + secret.Redacted
	case flag == "header" && !service.IsPublicHeader(name) && !variableHeader.MatchString(value):
		return name + ": " + secret.Redacted
	default:
		return value
	}
}
