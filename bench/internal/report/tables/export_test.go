package tables

// The tests are in an external package, because their fixtures import this one.
var (
	FormatStageTime = formatStageTime
	LimitsHit       = countLimitsHit
)
