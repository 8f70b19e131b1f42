package results

// The kinds of warnings. Their entries in wordings say what they mean, and which values they take.
const (
	WarnTrialFailed         WarningKind = "trial-failed"
	WarnSpeedup             WarningKind = "speedup"
	WarnSlowdown            WarningKind = "slowdown"
	WarnControlFar          WarningKind = "control-far"
	WarnLatentStall         WarningKind = "latent-stall"
	WarnCensored            WarningKind = "censored"
	WarnCoordinatedOmission WarningKind = "coordinated-omission"
	WarnFewSamples          WarningKind = "few-samples"
	WarnInvalidTrials       WarningKind = "invalid-trials"
	WarnLag                 WarningKind = "lag"
	WarnMisses              WarningKind = "misses"
	WarnReadBackFailed      WarningKind = "read-back-failed"
	WarnIndeterminate       WarningKind = "indeterminate"
	WarnLeaderChanged       WarningKind = "leader-changed"

	WarnNotRecovered       WarningKind = "not-recovered"
	WarnEventsFailed       WarningKind = "events-failed"
	WarnNotCaughtUp        WarningKind = "not-caught-up"
	WarnDowntimeUnknown    WarningKind = "downtime-unknown"
	WarnClientLimit        WarningKind = "client-limit"
	WarnBacklog            WarningKind = "backlog"
	WarnElection           WarningKind = "election"
	WarnNoCounters         WarningKind = "no-counters"
	WarnErrors             WarningKind = "errors"
	WarnShortSliceErrors   WarningKind = "short-slice-errors"
	WarnUnfinished         WarningKind = "unfinished"
	WarnClampedLatency     WarningKind = "clamped-latency"
	WarnShortWindow        WarningKind = "short-window"
	WarnBudgetSpent        WarningKind = "budget-spent"
	WarnInaccurateLatency  WarningKind = "inaccurate-latency"
	WarnFollowerStalled    WarningKind = "follower-stalled"
	WarnFollowerTrails     WarningKind = "follower-trails"
	WarnFollowerBehind     WarningKind = "follower-behind"
	WarnRepeatedSnapshots  WarningKind = "repeated-snapshots"
	WarnUncheckedHistories WarningKind = "unchecked-histories"
	WarnProfileFailed      WarningKind = "profile-failed"

	WarnControlDiffers      WarningKind = "control-differs"
	WarnControlInconclusive WarningKind = "control-inconclusive"
	WarnDrift               WarningKind = "drift"

	WarnKeysLeft   WarningKind = "keys-left"
	WarnTargetNote WarningKind = "target-note"

	WarnWorkloadLength   WarningKind = "workload-length"
	WarnWorkloadFields   WarningKind = "workload-fields"
	WarnWorkloadIgnored  WarningKind = "workload-ignored"
	WarnWorkloadModified WarningKind = "workload-modified"
	WarnKeysLowered      WarningKind = "keys-lowered"
	WarnTinyLimit        WarningKind = "tiny-limit"
	WarnNoQuorum         WarningKind = "no-quorum"
	WarnReadConsistency  WarningKind = "read-consistency"
	WarnOwnBuild         WarningKind = "own-build"
	WarnDirtyBuild       WarningKind = "dirty-build"
	WarnRaceBuild        WarningKind = "race-build"
	WarnFewRepetitions   WarningKind = "few-repetitions"
	WarnExternalCluster  WarningKind = "external-cluster"
	WarnSelfProfile      WarningKind = "self-profile"
	WarnColocated        WarningKind = "colocated"
	WarnEnvWithheld      WarningKind = "env-withheld"
	WarnOutputNotSaved   WarningKind = "output-not-saved"
	WarnSteal            WarningKind = "steal"
	WarnBusyMachine      WarningKind = "busy-machine"
)

// wording holds the texts of one kind of warning, as templates over [Warning.Values]. The functions
// delta and bounds format the ratio in [Warning.Estimate], and fact repeats the fact.
type wording struct {
	kind   WarningKind
	fact   string // what happened
	remedy string // what to do about it, if anything
	brief  string // replaces both where the warning must fit into a line
}

// wordings has an entry for each kind. The most serious come first, because a terminal shows only
// the first few warnings.
var wordings = []wording{
	// The analysis finds these in the trials of a run.
	{kind: WarnTrialFailed, fact: "the trial failed: {{.problem}}"},
	{
		kind:   WarnSpeedup,
		fact:   "{{.variant}} was not warmed up and sped up {{.factor}} during its trials",
		remedy: "use a longer --warmup",
	},
	{
		kind:   WarnSlowdown,
		fact:   "{{.variant}} was not in a steady state and slowed down by {{.share}} during its trials",
		remedy: "use a longer --warmup",
	},
	{
		kind: WarnControlFar,
		fact: "two identical clusters (the A/A control) differ too much for a verdict (95% CI {{bounds}})",
	},
	{kind: WarnLatentStall, fact: "{{.variant}} can stall too, as soon as a follower falls behind"},
	{kind: WarnCensored, fact: "{{.metric}} with {{.variant}} is {{.value}}, which is only a lower bound"},
	{
		kind:   WarnCoordinatedOmission,
		fact:   "{{.metric}} was measured in a closed loop, which hides stalls (coordinated omission)",
		remedy: "measure latency at a fixed rate, such as --rate {{.rate}}",
	},
	{
		kind:   WarnFewSamples,
		fact:   "{{.metric}} was computed from {{.requests}}, but needs {{.needed}} to be reliable",
		remedy: "use a longer --duration",
	},
	{
		kind: WarnInvalidTrials,
		fact: "excluded {{.invalid}} of {{.total}} as invalid" +
			"{{with .trial}}; the first is {{.}}:{{else}}, the first because{{end}} {{.problem}}",
	},
	{
		kind: WarnLag,
		fact: "the load generator's own lag accounts for {{if ne .min .max}}{{.min}} to {{end}}{{.max}} of the " +
			"p99 latency in {{.trials}}",
		remedy: "to measure the servers alone, run the load generator on a separate machine",
		brief:  "{{fact}}",
	},
	{
		kind:   WarnMisses,
		fact:   "only {{.share}} of the reads found their key, so the results partly measure misses",
		remedy: "check whether the target serves stale reads or drops keys",
	},
	{
		kind: WarnReadBackFailed,
		fact: "acknowledged keys could not be read back{{with .error}}: {{.}}" +
			"{{else}}, so any losses are not counted{{end}}",
	},
	{
		kind: WarnIndeterminate,
		fact: "the linearizability check is inconclusive, because {{.share}} of its {{.operations}} operations " +
			"are indeterminate (they failed or got no response)",
		remedy: "use a lighter load or shorter faults",
	},
	{
		kind: WarnLeaderChanged,
		fact: "the leader changed {{.changes}}{{with .others}} (it also changed in {{.}} of this variant){{end}}",
	},

	// The lab records these with a trial.
	{
		kind: WarnShortWindow,
		fact: "the window is {{with .pause}}too short for think-time={{.}}" +
			"{{else}}shorter than {{.latencies}} times the latency{{end}}",
		remedy: "use a longer --duration",
	},
	{
		kind: WarnBudgetSpent,
		fact: "the {{.phase}} used up its budget before it had counted {{.needed}} {{.name}}, so the results may " +
			"not hold in the long run",
		remedy: "use a longer {{.flag}}",
	},
	{
		kind: WarnNotRecovered,
		fact: "the cluster had not recovered {{.timeout}} after the window, so the downtime is a lower bound",
	},
	{
		kind: WarnEventsFailed,
		fact: "{{.failed}} of {{.total}} failed, which the results include",
	},
	{
		kind:   WarnNotCaughtUp,
		fact:   "a node did not catch up under load, so the catch-up time is a lower bound",
		remedy: "use a longer --duration",
	},
	{
		kind:   WarnFollowerBehind,
		fact:   "node {{.node}} ended more than {{.lag}} behind the leader, and may not keep up",
		remedy: "use a longer --duration",
	},
	{
		kind: WarnFollowerTrails,
		fact: "a follower ended up to {{seconds}} behind the leader, which link-loss can cause by chance",
	},
	{
		kind:   WarnRepeatedSnapshots,
		fact:   "node {{.node}} needed repeated snapshots",
		remedy: "raise log-retention",
	},
	{
		kind:   WarnDowntimeUnknown,
		fact:   "downtime is unknown because there were too many operations to record their completion times",
		remedy: "set a lower rate",
	},
	{
		kind: WarnClientLimit,
		fact: "operations waited for a free client, so the bottleneck may be clients={{.clients}} and not the " +
			"target",
		remedy: "try --clients {{.suggested}}",
	},
	{
		kind: WarnBacklog,
		fact: "clients={{.clients}} did not keep up with rate={{.rate}}, so the load ended with a backlog, which the " +
			"errors and latencies omit",
		remedy: "set a lower rate",
	},
	{kind: WarnElection, fact: "a leader election occurred during the measurement window"},
	{kind: WarnNoCounters, fact: "counters are missing because a node exited or did not respond"},
	{kind: WarnErrors, fact: "operations failed: {{.codes}}{{with .example}}, such as {{.}}{{end}}"},
	{
		kind: WarnShortSliceErrors,
		fact: "operations failed in short slices, and are not included in the error count: {{.example}}",
	},
	{kind: WarnUnfinished, fact: "{{.operations}} still had no response {{.timeout}} after the window"},
	{
		kind: WarnClampedLatency,
		fact: "operations succeeded after more than the {{.limit}} that a histogram can hold, so mean and maximum " +
			"latencies are too low, and percentiles count those operations as failed",
		remedy: "use fewer clients or a lower rate",
	},
	{
		kind: WarnInaccurateLatency,
		fact: "the load generator lagged too much for accurate latencies; downtime is checked separately",
	},
	{kind: WarnFollowerStalled, fact: "{{.error}}, unless it is receiving a snapshot, which may take minutes"},
	{
		kind: WarnUncheckedHistories,
		fact: "{{.unchecked}} of {{.total}} histories could not be checked within {{.timeout}}",
	},
	{kind: WarnProfileFailed, fact: "{{.profile}} profile of {{.process}}: {{.error}}"},

	// The analysis finds these signs of noise.
	{
		kind: WarnControlDiffers,
		fact: "A/A control differs from its baseline {{.baseline}} by {{delta}} (95% CI {{bounds}}), which " +
			"happens by chance in 1 of {{.runs}} runs",
		remedy: "raise --repetitions",
		brief:  "identical clusters differ (A/A control): {{bounds}}; try --repetitions {{.repetitions}}",
	},
	{
		kind:   WarnControlInconclusive,
		fact:   "A/A control is inconclusive (95% CI {{bounds}})",
		remedy: "raise --repetitions or use a quieter machine",
		brief:  "noisy A/A control (two identical clusters): {{bounds}}; try --repetitions {{.repetitions}}",
	},
	{
		kind:   WarnDrift,
		fact:   "no steady state: speed changed by {{delta}} (95% CI {{bounds}}) in the second half of the trials",
		remedy: "try {{.flag}} {{.length}}",
		brief:  "speed changed by {{delta}} within the trials; try {{.flag}} {{.length}}",
	},

	// These are recorded with a run, and require action or change the meaning of its results.
	{
		kind:   WarnKeysLeft,
		fact:   "keys of this run are left in the store ({{.error}})",
		remedy: "delete all keys that begin with {{.prefix}} (at most {{.keys}}), for example with `{{.command}}`",
	},
	{kind: WarnTargetNote, fact: "{{.note}}"},

	// These are recorded with a run, and describe its conditions.
	{kind: WarnWorkloadLength, fact: "{{.property}} has no effect, because a trial lasts for --duration"},
	{kind: WarnWorkloadFields, fact: "{{.property}} has no effect, because a put writes the whole record"},
	{kind: WarnWorkloadIgnored, fact: "these properties are ignored: {{.properties}}"},
	{kind: WarnWorkloadModified, fact: "workload={{.workload}} is modified: {{.changes}}"},
	{
		kind: WarnKeysLowered,
		fact: "keys={{.keys}} was lowered to {{.lowered}}, so that loading or deleting the keys at rate={{.rate}} " +
			"takes at most {{.limit}}",
		remedy: "use --keys {{.keys}} to keep it",
	},
	{
		kind:   WarnTinyLimit,
		fact:   "every write exceeds {{.setting}}={{.value}} (in bytes), so {{.effect}}",
		remedy: "{{.remedy}}",
	},
	{
		kind: WarnNoQuorum,
		fact: "events={{.events}} leaves no quorum with storage=memory, so acknowledged writes cannot be read " +
			"back",
		remedy: "use storage=wal to check them",
	},
	{
		kind: WarnReadConsistency,
		fact: "the compared targets differ in read consistency: {{.target}} uses the equivalent of " +
			"read={{.read}}, {{.baseline}} of read={{.baseline_read}}",
	},
	{kind: WarnOwnBuild, fact: "topology={{.topology}} measures the raftkv that is built into raftbench, not server-bin"},
	{kind: WarnDirtyBuild, fact: "built with uncommitted changes: the recorded commit is not the measured code"},
	{kind: WarnRaceBuild, fact: "built with the race detector: performance is far below that of a normal build"},
	{
		kind: WarnFewRepetitions,
		fact: "confidence intervals need at least {{.needed}} repetitions, but this run has {{.repetitions}}",
	},
	{
		kind: WarnExternalCluster,
		fact: "the cluster is not restarted between trials, so its existing data and any other load affect the " +
			"results",
	},
	{
		kind:   WarnSelfProfile,
		fact:   "--profile {{.profile}} slows this process down in every trial",
		remedy: "omit it for results that you compare",
	},
	{
		kind: WarnColocated,
		fact: "there are fewer hosts ({{.hosts}}) than pods ({{.pods}}, including the load generator): colocated " +
			"pods compete for CPU and communicate over loopback",
	},
	{
		kind:   WarnEnvWithheld,
		fact:   "servers don't inherit {{.variables}} from the shell",
		remedy: "{{with .flags}}use {{.}}{{end}}",
	},
	{kind: WarnOutputNotSaved, fact: "the output of the servers could not be saved: {{.error}}"},
	{kind: WarnSteal, fact: "other virtual machines took {{.share}} of the CPU time (steal)"},
	{
		kind: WarnBusyMachine,
		fact: "the machine was busy: other programs used {{.share}} of the CPU time during the run",
	},
}
