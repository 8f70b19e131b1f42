package findings

// The tests are in an external package, because their fixtures import this one.
var ChangeStats = changeStats
