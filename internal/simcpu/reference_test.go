package simcpu

import (
	"go/parser"
	"go/token"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The speed of libraries and of the allocator changes between releases, and would change the standard core.
func TestReferenceWorkIsSelfContained(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "reference.go", nil, parser.ImportsOnly)
	require.NoError(t, err)
	assert.Empty(t, file.Imports)

	const runsToWrapAround = len(coldMemory[0])/bytesPerRun + 1
	assert.Zero(t, testing.AllocsPerRun(runsToWrapAround, newReferenceWork().run))
}

func TestStandardCoreIsUnchanged(t *testing.T) {
	const reason = "this changes the meaning of cores, and every result with them"
	w := newReferenceWork()
	w.run()
	assert.EqualValues(t, 3, reflect.ValueOf(w.first).Elem().FieldByName("count").Uint(), reason)
	assert.Equal(t, 48<<10, w.offset, reason)
	assert.Equal(t, 50*time.Microsecond, standardTime, reason)
}

func TestEntryPassesThroughLayersOfDifferentTypes(t *testing.T) {
	w := newReferenceWork()
	w.run()
	types := map[reflect.Type]bool{}
	for next := reflect.ValueOf(w.first); next.IsValid(); next = next.Elem().FieldByName("next").Elem() {
		types[next.Type()] = true
		decoded := next.Elem().FieldByName("log").Index(entriesPerRun - 1)
		assert.Equal(t, w.entry.index, decoded.FieldByName("index").Uint())
		assert.Equal(t, valueSize, decoded.FieldByName("value").Len())
	}
	assert.Len(t, types, 64)
}

// BenchmarkReferenceWork reports how many standard cores one core of this machine is worth.
func BenchmarkReferenceWork(b *testing.B) {
	w := newReferenceWork()
	for b.Loop() {
		w.run()
	}
	b.ReportMetric(float64(b.N)*float64(standardTime)/float64(b.Elapsed()), "standard-cores")
}
