package page

// The tests are in an external package, because their fixtures import this one.
var (
	DescribePassedChecks = describePassedChecks
	RerunStep            = rerunStep
)
