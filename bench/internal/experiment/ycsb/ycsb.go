// Package ycsb translates the core workloads of the Yahoo! Cloud Serving Benchmark, and its property
// files, into raftbench settings.
//
// It follows CoreWorkload of the Java original (github.com/brianfrankcooper/YCSB), including its
// defaults. docs/benchmarks.md lists the differences.
package ycsb

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/results/warning"
	"raftlab/internal/textfile"
)

// Workload is a YCSB workload in terms of raftbench.
type Workload struct {
	// Settings holds all settings that the workload determines. Their limits have not been checked.
	Settings []Setting
	// DefaultClients is the number of clients of a closed loop for which the user gives none. It is 0 if Settings
	// has that number, or if the workload leaves it open.
	DefaultClients int
	// Warnings tell the user about properties that have been accepted although they have no effect.
	Warnings warning.List
}

// Setting is the value of one raftbench setting.
type Setting struct {
	// Name is the name of the setting.
	Name string
	// Value is in the syntax of --set.
	Value string
	// Origin names the properties that the value comes from and their lines, for error messages. It is
	// empty for a default.
	Origin string
}

// coreWorkloads defines workloads A to F by the properties in which they differ from YCSB's defaults.
// All of them have coreRecords.
var coreWorkloads = map[string][]string{
	"ycsb-a": {"readproportion=0.5", "updateproportion=0.5", "requestdistribution=zipfian"},
	"ycsb-b": {"readproportion=0.95", "updateproportion=0.05", "requestdistribution=zipfian"},
	"ycsb-c": {"readproportion=1", "updateproportion=0", "requestdistribution=zipfian"},
	"ycsb-d": {"readproportion=0.95", "updateproportion=0", "insertproportion=0.05", "requestdistribution=latest"},
	"ycsb-e": {
		"readproportion=0", "updateproportion=0", "scanproportion=0.95", "insertproportion=0.05",
		"requestdistribution=zipfian", "maxscanlength=100",
	},
	"ycsb-f": {"readproportion=0.5", "updateproportion=0", "readmodifywriteproportion=0.5", "requestdistribution=zipfian"},
}

const coreRecords = "recordcount=1000"

// Names returns the names of the built-in workloads in alphabetical order.
func Names() []string { return slices.Sorted(maps.Keys(coreWorkloads)) }

// Load returns the built-in workload with the given name, or else reads the property file at that
// path. It fails if the file has a property that raftbench cannot honor.
//
// A built-in workload describes only the operations and the records, and leaves the number of clients open.
func Load(name string) (*Workload, error) {
	if lines, ok := coreWorkloads[name]; ok {
		w, err := Parse(coreRecords + "\n" + strings.Join(lines, "\n"))
		if err == nil {
			w.DefaultClients = 0
		}
		return w, err
	}

	text, err := textfile.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no such property file, and the built-in workloads are %s",
			strings.Join(Names(), ", "))
	}
	if err != nil {
		return nil, err
	}
	return Parse(string(text))
}
