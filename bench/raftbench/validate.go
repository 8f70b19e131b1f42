package raftbench

import (
	"slices"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// checkEffect rejects flags that would have no effect on the run, or that the run needs and lacks.
func (f *runFlags) checkEffect(m *experiment.Matrix) error {
	var hasExternal, startsServer bool
	for _, v := range m.Variants {
		hasExternal = hasExternal || v.Settings.Cluster.Topology == cluster.External
		startsServer = startsServer || v.Settings.StartsServer()
	}

	switch {
	case hasExternal && len(f.endpoints) == 0:
		return cli.Usagef("topology=external requires --endpoints")
	case slices.Contains(m.Axes, results.ServerBinKey) && !startsServer:
		return cli.Usagef("server-bin varies, but no variant starts a raftkv binary; use --set topology=multi-process")
	case f.isGate() && !m.Design.Compares():
		return cli.Usagef("--max-regression has nothing to compare; " +
			"use --vary SETTING=A,B with values that have different effects")
	}
	return nil
}

// checkSimulated rejects a gate between real and virtual time, and profiles of a run without real time.
func (f *runFlags) checkSimulated(measure *experiment.Measure, m *experiment.Matrix) error {
	for _, v := range m.Measured() {
		baseline := m.Variant(m.Design.GroupOf(v.ID).Baseline)
		if baseline != nil && baseline.IsSimulated() != v.IsSimulated() {
			return cli.Usagef("--max-regression cannot compare topology=simulated with another topology, " +
				"because their hardware differs; vary another setting first")
		}
	}

	var request string
	switch {
	case len(m.InRealTime()) > 0:
	case f.profile.Kind != "":
		request = "--profile " + f.profile.Kind
	case measure.ProfileDuration == 0:
	case measure.FixedProfileKind:
		request = "profile-kind=" + measure.ProfileKind
	case measure.FixedProfileDuration:
		request = "profile-duration=" + measure.ProfileDuration.String()
	case measure.FixedProfileVariants:
		request = "profile-variants=" + measure.ProfileVariants
	}
	if request == "" {
		return nil
	}
	return cli.Usagef("%s has no effect with topology=simulated; take profiles with topology=multi-process", request)
}

// checkEndpoints checks that each endpoint is host:port. It rejects endpoints that contain credentials,
// without quoting them.
func checkEndpoints(endpoints []string) error {
	// A comma in a password splits it across two endpoints, so check all of them before quoting any.
	if strings.ContainsAny(strings.Join(endpoints, ","), "@?#") {
		return cli.Usagef("--endpoints must not contain a user, password, token or query, " +
			"since runs record their command line: give host:port")
	}
	for _, endpoint := range endpoints {
		if err := setting.ValidateAddress("endpoint", endpoint, 1); err != nil {
			return err
		}
	}
	return nil
}

// checkTLS rejects a TLS flag without --endpoints. The error omits the flag's value, which may be a
// key instead of its path.
func (f *runFlags) checkTLS(changed func(flag string) bool) error {
	for _, flag := range []string{"tls-ca", "tls-cert", "tls-key"} {
		if changed(flag) && len(f.endpoints) == 0 {
			return cli.Usagef("--%s has no effect without --endpoints; for a cluster that raftbench starts, use --tls on", flag)
		}
	}
	return nil
}

// checkKubernetes checks that --image is set if and only if all variants run on Kubernetes.
func (f *runFlags) checkKubernetes(m *experiment.Matrix) error {
	onKubernetes := 0
	for i := range m.Variants {
		if m.Variants[i].Settings.Cluster.Topology == cluster.Kubernetes {
			onKubernetes++
		}
	}
	switch {
	case onKubernetes > 0 && onKubernetes < len(m.Variants):
		return cli.Usagef("topology=kubernetes cannot be compared with other topologies in one run, " +
			"because its load comes from a different machine")
	case onKubernetes > 0 && f.image == "":
		return cli.Usagef(`topology=kubernetes requires --image; build one with "make image PUSH=REF"`)
	case onKubernetes == 0 && f.image != "":
		return cli.Usagef("--image %s requires --set topology=kubernetes", f.image)
	}
	return nil
}

// checkOperation rejects a metric of one operation type, such as put-p99, if some workload has no
// operations of that type.
func checkOperation(metricKey string, m *experiment.Matrix) error {
	if metricKey == results.MetricAuto {
		return nil
	}
	metric := results.MetricByKey(metricKey)
	op := metric.Operation()
	for _, v := range m.Variants {
		kind := strings.TrimPrefix(strings.TrimPrefix(op, "small-"), "large-")
		s := &v.Settings
		switch {
		case v.HasOperation(op):
		case results.IsSizeClass(op) && s.LargeValueSize == 0:
			return cli.Usagef("%s requires large-value-size in every workload, such as --set large-value-size=4MiB; "+
				"for a reference without large values, add --vary large-value-ratio=0,0.01", metric.Name)
		case !results.IsSizeClass(kind) && !v.HasOperation(kind) && s.HasWorkload():
			return cli.Usagef("%s requires %s in every workload, but workload=%s has none",
				metric.Name, results.PluralOperation(kind), s.Workload)
		case !results.IsSizeClass(kind) && !v.HasOperation(kind):
			ratio := kind + "-ratio"
			if kind == "put" || kind == "get" {
				ratio = "read-ratio"
			}
			return cli.Usagef("%s requires %s in every workload, but one has op=%s; use --set op=%s, "+
				"or --set op=mixed with a %s between 0 and 1", metric.Name, results.PluralOperation(kind), s.Op, kind, ratio)
		default:
			return cli.Usagef("%s requires %s in every workload, but one has large-value-ratio=%s; "+
				"use a ratio between 0 and 1", metric.Name, results.PluralOperation(op), s.Get("large-value-ratio"))
		}
	}
	return nil
}

// checkCatchUp rejects the metric catch-up if no variant has a node that has to catch up.
func checkCatchUp(metricKey string, m *experiment.Matrix) error {
	if metricKey != results.MetricCatchUp {
		return nil
	}
	for _, v := range m.Variants {
		if v.Settings.Events.HasCatchUp() {
			return nil
		}
	}
	return cli.Usagef(`metric catch-up requires a node that joins or returns; use --set events="join at 100ms"`)
}
