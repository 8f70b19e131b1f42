package ycsb

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/results/warning"
)

// The Java class of the core workloads, in current releases and in those before 0.17, and their
// name in go-ycsb.
const (
	coreWorkloadClass    = "site.ycsb.workloads.CoreWorkload"
	oldCoreWorkloadClass = "com.yahoo.ycsb.workloads.CoreWorkload"
	goCoreWorkload       = "core"
)

// A YCSB key is "user" followed by a 64-bit hash, which usually has 19 digits.
const (
	keyPrefixSize = int64(len("user"))
	keyDigits     = 19
)

// Parse translates the text of a property file. An error lists all problems, one per line, each
// with its property and that property's line.
func Parse(text string) (*Workload, error) {
	p := parseProperties(text)
	if !p.has("recordcount") {
		p.problems["recordcount"] = "recordcount is missing; add a line such as recordcount=1000"
	}
	p.oneOf("workload", coreWorkloadClass, oldCoreWorkloadClass, goCoreWorkload)
	p.requireDefault("readallfields", "a get reads the whole record")
	p.requireDefault("target", "raftbench limits the load with an open loop (--set rate=N)")
	p.requireDefault("batch.size", "each operation has one key")
	if p.has("insertcount") && p.text("insertcount") != p.text("recordcount") {
		p.reject("insertcount", "is not supported, because one load generator writes all records; remove it")
	}
	p.requireDefault("insertstart", "one load generator owns all keys")
	p.requireDefault("dataintegrity", "raftbench has checks of its own (the read-back and --verify)")

	t := &translation{properties: p}
	t.addOperations()
	t.addKeys()
	t.addValues()
	t.addScans()
	if clients := p.integer("threadcount", 1); p.has("threadcount") {
		t.add("clients", clients, "threadcount")
	} else {
		t.DefaultClients = int(clients)
	}
	t.addWarnings()
	if err := p.err(); err != nil {
		return nil, err
	}
	return &t.Workload, nil
}

// addWarnings accounts for the properties that have no effect. Stock files have them, so they cannot
// be errors.
func (t *translation) addWarnings() {
	for _, name := range []string{"operationcount", "maxexecutiontime"} {
		if t.has(name) && t.integer(name, 0) > 0 {
			t.Warnings.Add(warning.WorkloadLength.New("property", t.origin(name)))
		}
	}
	if t.has("writeallfields") && t.oneOf("writeallfields", "true", "false") == "false" {
		t.Warnings.Add(warning.WorkloadFields.New("property", t.origin("writeallfields")))
	}
	if len(t.others) > 0 {
		names := slices.Sorted(maps.Keys(t.others))
		t.Warnings.Add(warning.WorkloadIgnored.New("properties", strings.Join(names, ", ")))
	}
}

// translation is a workload that is being built from properties.
type translation struct {
	*properties
	Workload
}

// add adds a setting that is derived from the named properties.
func (t *translation) add(name string, value any, from ...string) {
	t.Settings = append(t.Settings, Setting{Name: name, Value: fmt.Sprint(value), Origin: t.origin(from...)})
}

// addOperations adds the mix of operations. YCSB's proportions are weights, which need not add up to
// 1. Updates have no ratio, because puts are what the other ratios leave.
func (t *translation) addOperations() {
	ratios := []struct{ setting, property string }{
		{setting: "read-ratio", property: "readproportion"},
		{setting: "scan-ratio", property: "scanproportion"},
		{setting: "insert-ratio", property: "insertproportion"},
		{setting: "rmw-ratio", property: "readmodifywriteproportion"},
	}
	total := t.proportion("updateproportion")
	for _, ratio := range ratios {
		total += t.proportion(ratio.property)
	}
	if total == 0 {
		t.reject("readproportion", "leaves no operations, because all other proportions are 0 as well")
	}

	t.add("op", "mixed")
	for _, ratio := range ratios {
		const digits = 12 // fewer than a float64 has, to hide the rounding error of the division
		t.add(ratio.setting, strconv.FormatFloat(t.proportion(ratio.property)/total, 'g', digits, 64), ratio.property)
	}
}

func (t *translation) addKeys() {
	t.add("keys", t.integer("recordcount", 1), "recordcount")
	t.add("key-distribution", t.oneOf("requestdistribution", "uniform", "zipfian", "latest", "sequential"),
		"requestdistribution")
	t.add("key-order", t.oneOf("insertorder", "hashed", "ordered"), "insertorder")
	t.add("key-size", keyPrefixSize+max(keyDigits, t.integer("zeropadding", 0)), "zeropadding")
}

// addValues adds the size of a record, which consists of all its fields.
func (t *translation) addValues() {
	fields := t.integer("fieldcount", 1)
	minLength := t.integer("minfieldlength", 0)
	maxLength := t.integer("fieldlength", 0)
	if t.oneOf("fieldlengthdistribution", "constant", "uniform") == "constant" {
		t.add("value-size", fields*maxLength, "fieldcount", "fieldlength")
		return
	}
	if fields != 1 {
		t.reject("fieldlengthdistribution", "requires fieldcount=1, because the sum of several fields is not uniform")
	}
	t.add("value-size", fmt.Sprintf("%d-%d", minLength, maxLength), "minfieldlength", "fieldlength")
}

func (t *translation) addScans() {
	lengths := fmt.Sprintf("%d-%d", t.integer("minscanlength", 1), t.integer("maxscanlength", 1))
	t.add("scan-length", lengths, "minscanlength", "maxscanlength")
	t.add("scan-length-distribution", t.oneOf("scanlengthdistribution", "uniform", "zipfian"), "scanlengthdistribution")
}
