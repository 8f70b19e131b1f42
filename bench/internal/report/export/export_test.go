package export

// The tests are in an external package, because their fixtures import this one.
var (
	CsvNumber = csvNumber
	CsvText   = csvText
)
