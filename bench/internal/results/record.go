// Package results writes and reads the folder of a benchmark run.
//
// A run folder holds run.json, results.txt for benchstat, time series, latency histograms
// and pprof profiles; docs/experiments.md lists them. [ReadRun] reads a run back, [FindRun] and
// [ListRuns] find it.
package results

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Schema is the version of run.json that this build writes and reads.
const Schema = 4

// Run is run.json: the experiment, the machine, and every trial's figures.
type Run struct {
	Schema     int            `json:"schema"`
	ID         string         `json:"id"`
	Experiment ExperimentInfo `json:"experiment"`
	Command    []string       `json:"command"`
	Seed       uint64         `json:"seed"`
	Started    time.Time      `json:"started"`
	Ended      time.Time      `json:"ended"`
	// Complete is false until the last trial has been recorded.
	Complete        bool        `json:"complete"`
	TrialsPlanned   int         `json:"trials_planned"`
	TrialsCompleted int         `json:"trials_completed"`
	Environment     Environment `json:"environment"`
	// KeyPrefix begins all keys that the run wrote to a store at --endpoints. It is empty for other runs.
	KeyPrefix string `json:"key_prefix,omitempty"`
	// BackgroundCPU is the part of the CPU time that other programs and virtual machines took; 0 if unknown.
	BackgroundCPU float64   `json:"background_cpu,omitempty"`
	Warnings      []string  `json:"warnings"`
	Variants      []Variant `json:"variants"`
	Skipped       []Skipped `json:"skipped"`
	Trials        []Trial   `json:"trials"`
	// SLO is nil unless rates were looked for.
	SLO *SLO `json:"slo,omitempty"`
}

// Noisy reports whether other programs disturbed the run. They slow a cluster down more than an echo server:
// on a busy machine one caller had 17 % of bare gRPC instead of 35 %.
func (r *Run) Noisy() bool { return r.BackgroundCPU > 0.1 }

// Plural returns a number with its noun: 1 core, 2 cores.
func Plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// MeasuredVariants returns the variants without ceilings and A/A arms.
func (r *Run) MeasuredVariants() []*Variant {
	var measured []*Variant
	for i := range r.Variants {
		if r.Variants[i].Role == RoleMeasured {
			measured = append(measured, &r.Variants[i])
		}
	}
	return measured
}

// TrialsOf returns the trials of one kind, of one variant or, for "", of all.
func (r *Run) TrialsOf(variant, kind string) []*Trial {
	var trials []*Trial
	for i := range r.Trials {
		if t := &r.Trials[i]; t.Kind == kind && (variant == "" || t.Variant == variant) {
			trials = append(trials, t)
		}
	}
	return trials
}

// Violations returns the consistency violations of some variants by ID, of all if none is given. Those of
// invalid trials count too.
func (r *Run) Violations(variants ...string) []string {
	var all []string
	for i := range r.Trials {
		t := &r.Trials[i]
		for _, v := range t.Violations {
			if len(variants) == 0 || slices.Contains(variants, t.Variant) {
				all = append(all, r.TrialName(t)+": "+v)
			}
		}
	}
	return all
}

// ExperimentInfo is the question a run answers and how it was asked.
type ExperimentInfo struct {
	Name     string `json:"name"`
	Question string `json:"question"`
	// Source is the experiment's YAML. Command has the fields that the user changed.
	Source string `json:"source"`
	// Axes are the settings that vary, in the order of the experiment.
	Axes []string `json:"axes"`
	// GroupBy are axes, such as link-delay, that have an answer for each value.
	GroupBy []string `json:"group_by"`
	// OneAtATime tells that every variant but the baseline changes one setting.
	OneAtATime bool `json:"one_at_a_time,omitempty"`
	// Interleaved tells that the clusters of a block were up together and took turns.
	Interleaved bool `json:"interleaved,omitempty"`
	// Metric decides: one of Metrics, or MetricAuto.
	Metric string `json:"metric"`
	// Margin is the least difference that a ranking advises about: 0.05 is 5 %.
	Margin      float64 `json:"margin"`
	Repetitions int     `json:"repetitions"`
	// Confidence of comparisons in a regression gate, which can stop early, see stats.InterimAnalyses; else 0.
	Confidence float64 `json:"confidence,omitempty"`
	// MaxRegression is the largest acceptable loss, if the run is a regression gate; else 0.
	MaxRegression float64 `json:"max_regression,omitempty"`
	DurationS     float64 `json:"duration_s"`
}

// Environment is the machine and the build of a run. Unknown values are Unavailable.
type Environment struct {
	Commit      string `json:"commit"`
	Dirty       string `json:"dirty"` // true, false or unknown
	ServerBin   string `json:"server_bin"`
	ServerInfo  string `json:"server_info"`
	Go          string `json:"go"`
	OS          string `json:"os"`
	Arch        string `json:"arch"`
	CPU         string `json:"cpu"`
	Cores       int    `json:"cores"`              // that a process may use
	Machines    int    `json:"machines,omitempty"` // of that kind; 0 is this one
	GOMAXPROCS  int    `json:"gomaxprocs"`
	MemoryBytes uint64 `json:"memory_bytes"`
	Kernel      string `json:"kernel"`
	Governor    string `json:"governor"`
	Race        bool   `json:"race"`
}

// Unavailable stands for a value that this machine does not give.
const Unavailable = "unavailable"

// Roles of a variant.
const (
	RoleMeasured = "measured"
	RoleEcho     = "echo" // target echo, as a bound for others
	// RoleAA is the baseline measured a second time, to show the noise.
	RoleAA = "aa"
	// RoleCombined has all settings that a ranking would advise, so that they are confirmed together.
	RoleCombined = "combined"
)

// Variant is one point of the matrix.
type Variant struct {
	ID   string `json:"id"`   // v01, v02, ...
	Name string `json:"name"` // topology=processes/op=put/clients=16
	Role string `json:"role"`
	// Baseline marks the one that verdicts compare with.
	Baseline bool `json:"baseline"`
	// Params are the axes' values, Config all effective settings.
	Params map[string]string `json:"params"`
	Config map[string]string `json:"config"`
	// Server is the build of the raftkv that it starts; empty when it starts none.
	Server string `json:"server,omitempty"`
	// ServerEnv is the whole environment of the server processes that the run started: NAME=VALUE, or only NAME if the
	// value may be a secret.
	ServerEnv []string `json:"server_env,omitempty"`
	// WarmupIncomplete tells that its servers were still getting faster when the longest warm-up ended.
	WarmupIncomplete bool `json:"warmup_incomplete,omitempty"`
	// EchoIDs are the IDs of the echo variants with the same load.
	EchoIDs []string `json:"echo_ids,omitempty"`
	// BaselineID is the ID of the baseline for this one's verdict: it agrees on every axis
	// that both read and the baseline leaves open. Empty for baselines and ceilings.
	BaselineID string `json:"baseline_id,omitempty"`
}

// ServerBinKey is the setting that names the raftkv to start, to compare builds.
const ServerBinKey = "server-bin"

// Rate returns the fixed rate in operations a second, 0 for a closed loop.
func (v *Variant) Rate() float64 {
	rate, _ := strconv.ParseFloat(v.Config["rate"], 64) // empty is none
	return rate
}

// Mixed reports whether the variant's load has both puts and gets.
func (v *Variant) Mixed() bool {
	ratio := v.Config["read-ratio"]
	return v.Config["op"] == "mixed" && ratio != "0" && ratio != "1"
}

// IsWorkloadSetting reports whether a setting describes the load or the network, not a choice.
func IsWorkloadSetting(setting string) bool {
	return strings.HasPrefix(setting, "link-") || slices.Contains([]string{
		"nodes", "op", "read-ratio", "clients", "rate", "arrivals", "keys", "key-distribution", "value-size",
		"value-compressibility",
	}, setting)
}

// Skipped is an impossible variant, with the reason.
type Skipped struct {
	Params map[string]string `json:"params"`
	Reason string            `json:"reason"`
}

// String returns "a=1 b=2: reason".
func (s Skipped) String() string {
	var cells []string
	for _, k := range slices.Sorted(maps.Keys(s.Params)) {
		cells = append(cells, k+"="+s.Params[k])
	}
	return strings.Join(cells, " ") + ": " + s.Reason
}

// Kinds of trials.
const (
	TrialMeasured = "measured"
	// TrialProfile is of the extra block for pprof profiles, which no figure includes.
	TrialProfile = "profile"
	// TrialSearch is of a search for the highest rate that meets the objective. Its
	// figures are of its own rate.
	TrialSearch = "search"
)

// Outcome is the validity of a trial's results.
type Outcome string

// Outcomes, from good to bad.
const (
	OutcomeOK Outcome = "ok"
	// OutcomeLate: the generator fell behind its schedule, which only adds to response times.
	OutcomeLate Outcome = "late"
	// OutcomeInvalid: the figures can't be trusted.
	OutcomeInvalid Outcome = "invalid"
	// OutcomeFailed: the variant could not do the work, such as chunking none with a value
	// above the limit.
	OutcomeFailed Outcome = "failed"
)

// Trial is one measured window of one variant.
type Trial struct {
	Variant    string    `json:"variant"`
	Repetition int       `json:"repetition"` // from 1; 0 in the profile block
	Kind       string    `json:"kind"`
	Started    time.Time `json:"started"`
	Outcome    Outcome   `json:"outcome"`
	Problem    string    `json:"problem,omitempty"` // why the outcome is not ok
	Warning    string    `json:"warning,omitempty"`

	// Rate is of a search's trial, 0 for its closed loop; Met says whether it met the
	// objective, nil if that is unknown.
	Rate float64 `json:"rate,omitempty"`
	Met  *bool   `json:"met,omitempty"`
	// Clients is set in the trials of a search, which adds clients as it needs them.
	Clients int `json:"clients,omitempty"`
	// OverLimit has the operations beyond each of the objective's Limits, failed ones included.
	OverLimit []uint64 `json:"over_limit,omitempty"`
	// OverLimitByOperation has the same for each operation type.
	OverLimitByOperation map[string][]uint64 `json:"over_limit_by_operation,omitempty"`

	// UptimeS is how long the servers had been running when the measurement ended; 0 if the run didn't start them.
	UptimeS float64 `json:"uptime_s,omitempty"`

	WindowS    float64 `json:"window_s"`
	Operations uint64  `json:"operations"` // acknowledged in the window
	Errors     uint64  `json:"errors"`
	// ErrorsByCode counts by gRPC code name.
	ErrorsByCode map[string]uint64 `json:"errors_by_code,omitempty"`
	// Unfinished operations had no answer when the drain ended. Only planned events excuse them.
	Unfinished uint64  `json:"unfinished,omitempty"`
	OpsPerS    float64 `json:"ops_per_s"`
	BytesPerS  float64 `json:"bytes_per_s"` // of values, acknowledged
	// Response is end - intended start, Service is end - actual start. The keys are the
	// OperationTypes that occurred, and AllOperations. Percentiles include failed operations, as FailedLatencyNs.
	Response map[string]Latency `json:"response"`
	Service  map[string]Latency `json:"service"`

	// Series has one point per interval.
	Series []Point `json:"series,omitempty"`

	// CatchUpS is the longest time until a joining or restarted node had all data; 0 without such a node.
	Events   []Event `json:"events,omitempty"`
	CatchUpS float64 `json:"catch_up_s,omitempty"`
	// DowntimeNs is the longest time without an answer: since the first event or, without any, in the window. It
	// takes an experiment with events.
	DowntimeNs int64 `json:"downtime_ns,omitempty"`
	// LeaderlessNs is the longest time from the loss of a leader until another node led; 0 if none was lost.
	LeaderlessNs int64 `json:"leaderless_ns,omitempty"`
	// CensoredMetrics lists the keys of the metrics that are only lower bounds (censored), such as the downtime of a service
	// that had not returned when the trial stopped waiting.
	CensoredMetrics []string `json:"censored_metrics,omitempty"`

	// AckedKeys had an operation acknowledged, warm-up and drain included. VerifiedKeys were read
	// back after the window; Unverified says why others could not be. Histories are of --verify.
	// Violations are the faults found by either.
	AckedKeys    int           `json:"acked_keys"`
	VerifiedKeys int           `json:"verified_keys"`
	Unverified   string        `json:"unverified,omitempty"`
	Histories    *HistoryCheck `json:"histories,omitempty"`
	Violations   []string      `json:"violations,omitempty"`

	// Processes are the nodes ("node1"...), "generator", and "echo" with
	// its followers ("follower2"...); or "process" if one process has nodes and generator.
	Processes map[string]Process `json:"processes,omitempty"`
	// Counters are totals over all nodes in the window.
	Counters map[string]uint64 `json:"counters,omitempty"`
	Stages   *Stages           `json:"stages,omitempty"`   // nil if no node answered, and of ceilings
	Hlog     string            `json:"hlog,omitempty"`     // file name in the run folder
	Profiles []string          `json:"profiles,omitempty"` // file names in the run folder
}

// TrialName returns the settings of a trial and its block.
func (r *Run) TrialName(t *Trial) string {
	name := t.Variant
	if i := slices.IndexFunc(r.Variants, func(v Variant) bool { return v.ID == t.Variant }); i >= 0 {
		name = cmp.Or(r.Variants[i].Name, name)
	}
	if t.Kind == TrialProfile {
		return name + " with profiles"
	}
	return fmt.Sprintf("%s, repetition %d", name, t.Repetition)
}

// Failed counts operations with an error or without an answer.
func (t *Trial) Failed() uint64 { return t.Errors + t.Unfinished }

// Censored reports whether the trial's value of a metric is only a lower bound.
func (t *Trial) Censored(metric string) bool { return slices.Contains(t.CensoredMetrics, metric) }

// Warn adds a warning.
func (t *Trial) Warn(warning string) {
	if t.Warning != "" {
		t.Warning += "; "
	}
	t.Warning += warning
}

// Downgrade adds a problem and lowers the outcome to at most this one.
func (t *Trial) Downgrade(outcome Outcome, problem string) {
	worse := []Outcome{OutcomeOK, OutcomeLate, OutcomeInvalid, OutcomeFailed}
	if slices.Index(worse, outcome) > slices.Index(worse, t.Outcome) {
		t.Outcome = outcome
	}
	if t.Problem != "" {
		t.Problem += "; "
	}
	t.Problem += problem
}

// Event happened to the cluster in a window.
type Event struct {
	OffsetS     float64 `json:"offset_s"` // from the window's start
	Description string  `json:"description"`
	// Action is the planned action, such as kill, on Node. Both are empty for a consequence,
	// such as a node that has caught up.
	Action string `json:"action,omitempty"`
	Node   uint64 `json:"node,omitempty"`
}

// Point is one interval of a trial's time series.
type Point struct {
	OffsetS    float64 `json:"offset_s"` // from the start of the window
	Operations uint64  `json:"operations"`
	Errors     uint64  `json:"errors"`
	P50Ns      int64   `json:"p50_ns"`
	P99Ns      int64   `json:"p99_ns"`
	MaxNs      int64   `json:"max_ns"`
}

// Names of processes other than node1, node2, ...
const (
	ProcessGenerator = "generator"
	// ProcessShared is this process when it runs nodes too.
	ProcessShared = "process"
)

// IsGenerator reports whether a process of a trial is its generator. Older runs may have generator1,
// generator2, ...
func IsGenerator(process string) bool { return strings.HasPrefix(process, ProcessGenerator) }

// IsLeader reports whether a process was the leader in the whole window.
func (t *Trial) IsLeader(process string) bool {
	return t.Stages != nil && process == fmt.Sprint("node", t.Stages.Leader)
}

// Process is a process's use of resources in the window.
type Process struct {
	CPUS        float64 `json:"cpu_s"`
	RSSBytes    uint64  `json:"rss_bytes"`  // the most since it started
	HeapBytes   uint64  `json:"heap_bytes"` // live at the last garbage collection
	AllocBytes  uint64  `json:"alloc_bytes"`
	AllocCount  uint64  `json:"alloc_count"`
	Unavailable bool    `json:"unavailable,omitempty"`
}

// HistoryCheck is the result of --verify.
type HistoryCheck struct {
	Keys          int `json:"keys"` // with a recorded history
	Operations    int `json:"operations"`
	Indeterminate int `json:"indeterminate"`          // of Operations
	Inconclusive  int `json:"inconclusive,omitempty"` // histories that took too long to check
	// Files of the run folder hold the histories that are not linearizable, and pictures.
	Files []string `json:"files,omitempty"`
}
