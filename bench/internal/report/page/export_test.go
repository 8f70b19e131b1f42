package page

// The tests are in an external package, because their fixtures import this one.
var (
	BriefLeaderChanges   = briefLeaderChanges
	DescribePassedChecks = describePassedChecks
	RerunStep            = rerunStep
)
