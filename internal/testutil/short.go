package testutil

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// make test sets -short, and keeps one cheap case of each feature. make check runs the others too.

// SkipIfShort skips a slow test, such as a whole scenario, if -short is set.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipped with -short because it is slow")
	}
}

// FewIfShort returns the rows of a table. With -short, it returns only the first and every fifth after it.
func FewIfShort[Row any](t testing.TB, rows []Row) []Row {
	t.Helper()
	if !testing.Short() {
		return rows
	}
	var few []Row
	for chunk := range slices.Chunk(rows, 5) {
		few = append(few, chunk[0])
	}
	logSkippedRows(t, len(rows), len(few))
	return few
}

// OnlyIfShort returns the rows of a table. With -short, it returns only those with the given names.
func OnlyIfShort[Row any](t testing.TB, rows map[string]Row, names ...string) map[string]Row {
	t.Helper()
	named := map[string]Row{}
	for _, name := range names {
		require.Contains(t, rows, name)
		named[name] = rows[name]
	}
	if !testing.Short() {
		return rows
	}
	logSkippedRows(t, len(rows), len(named))
	return named
}

func logSkippedRows(t testing.TB, all, kept int) {
	t.Helper()
	t.Logf("skipped %d of %d rows with -short to save time", all-kept, all)
}
