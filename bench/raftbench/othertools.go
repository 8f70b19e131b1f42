package raftbench

import (
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"raftlab/internal/cli"
)

// foreignFlag is a flag of wrk, wrk2, ghz, hey or oha that the run command lacks.
type foreignFlag struct {
	name, shorthand string
	isSwitch        bool   // it takes no value
	ours            string // the flag that takes its value, if there is one
	reason          string // otherwise, why there is none
}

const (
	reasonRequestCount = "a load runs for a duration (-d), not for a number of requests"
	reasonRequestBody  = "raftbench generates the requests (see --value-size)"
)

var foreignFlags = []foreignFlag{
	{name: "concurrency", ours: "clients"},
	{name: "connections", ours: "conns"},
	{name: "time", shorthand: "z", ours: "duration"},
	{name: "rps", shorthand: "r", ours: "rate"},
	{name: "qps", shorthand: "q", ours: "rate"},
	{name: "throughput", shorthand: "R", ours: "rate"},
	{name: "timeout", ours: "attempt-timeout"},
	{name: "output", shorthand: "o", ours: "out"},
	{name: "output-format", shorthand: "O", ours: "format"},
	{name: "call", ours: "put"},
	{name: "total", shorthand: "n", reason: reasonRequestCount},
	{name: "requests", reason: reasonRequestCount},
	{name: "data", reason: reasonRequestBody},
	{name: "threads", shorthand: "t", reason: "there is no flag for threads"},
	{name: "latency", shorthand: "L", isSwitch: true, reason: "latency is always reported"},
}

// translation is a command line for another load generator, rewritten for the run command.
type translation struct {
	words       []string // the arguments of run
	differences []string // what had to change
}

// checkForeignUsage returns an error that shows the right command if args, which exclude the name of
// the program, follow the conventions of another load generator. Such flags are not accepted as
// aliases, because the tools disagree on what they mean. Other mistakes are left to the commands.
func checkForeignUsage(program string, args []string) error {
	var t translation
	switch {
	case len(args) == 0:
		return nil
	case args[0] == "run":
		args = args[1:]
	case strings.HasPrefix(args[0], "-") && !slices.Contains(args, "run") || parseAddress(args[0]) != nil:
		t.note("the command run is missing")
	default:
		return nil
	}

	flags := new(runFlags).command().Flags()
	flags.SetOutput(io.Discard)
	for _, f := range foreignFlags {
		if f.isSwitch {
			flags.BoolP(f.name, f.shorthand, false, "")
		} else {
			flags.StringP(f.name, f.shorthand, "", "")
		}
	}
	if flags.ParseAll(args, t.addFlag) != nil {
		return nil //nolint:nilerr // the command reports it, or prints its help
	}
	for _, arg := range flags.Args() {
		t.addArgument(arg)
	}
	if len(t.differences) == 0 {
		return nil
	}

	command := []string{program, "run"}
	for _, word := range t.words {
		command = append(command, cli.ShellQuote(word))
	}
	return fmt.Errorf("%s; try: %s", strings.Join(t.differences, "; "), strings.Join(command, " "))
}

func (t *translation) note(difference string) {
	if !slices.Contains(t.differences, difference) {
		t.differences = append(t.differences, difference)
	}
}

func (t *translation) addFlag(flag *pflag.Flag, value string) error {
	name := flag.Name
	if i := slices.IndexFunc(foreignFlags, func(f foreignFlag) bool { return f.name == name }); i >= 0 {
		if name = foreignFlags[i].ours; name == "" {
			t.note(foreignFlags[i].reason)
			return nil
		}
		t.note("some flags have other names in raftbench")
	}

	seconds, _ := strconv.ParseFloat(value, 64) // 0 if there is a unit
	switch {
	case name == "duration" && strings.HasPrefix(value, "{"): // -d of ghz
		t.note(reasonRequestBody)
	case name == "duration" && seconds > 0:
		t.note("duration=" + value + " needs a unit")
		t.words = append(t.words, "--duration", value+"s")
	default:
		t.words = append(t.words, spellFlag(name, redactFlag(name, value), flag.NoOptDefVal)...)
	}
	return nil
}

func (t *translation) addArgument(arg string) {
	address := parseAddress(arg)
	if address == nil {
		t.words = append(t.words, arg)
		return
	}
	t.note("an address belongs in --endpoints")
	defaultPort := "80"
	switch address.Scheme {
	case "": // for ghz, --insecure means plaintext, which is the default here
		t.words = slices.DeleteFunc(t.words, func(word string) bool { return word == "--insecure" })
	case "https":
		defaultPort = "443"
		t.words = append(t.words, "--cname", address.Hostname())
	}
	if address.Port() == "" {
		address.Host += ":" + defaultPort
	}
	t.words = append(t.words, "--endpoints", address.Host)
	if path := strings.TrimSuffix(address.Path, "/"); path != "" && !slices.Contains(t.words, "--put") {
		t.words = append(t.words, "--put", "PUT "+path+"/${key}")
	}
}

// parseAddress parses an argument that is a URL or HOST:PORT, and returns nil for an experiment.
func parseAddress(arg string) *url.URL {
	if _, err := os.Stat(arg); err == nil { //nolint:gosec // the user chooses the file
		return nil
	}
	if !strings.Contains(arg, "://") {
		arg = "//" + arg
	}
	address, err := url.Parse(arg)
	if err != nil || address.Scheme == "" && address.Port() == "" {
		return nil
	}
	return address
}
