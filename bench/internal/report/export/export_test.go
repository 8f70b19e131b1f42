package export

// The tests are in an external package, because their fixtures import this one.
var (
	CSVNumber = csvNumber
	CSVText   = csvText
)
