package results

import "raftlab/bench/internal/load"

// The keys of the metrics that show whether reads returned any data.
const (
	MetricFoundFraction = "found-fraction"
	MetricKeysPerScan   = "keys/scan"
)

// Reads counts what the acknowledged gets and scans of a trial returned. A miss costs a store less than
// a hit, so a benchmark that reads keys that it never wrote looks faster than it should.
type Reads struct {
	// Gets is the number of gets, including those of read-modify-writes.
	Gets uint64 `json:"gets"`
	// Found is the number of these gets that found their key.
	Found uint64 `json:"found"`
	// Scans is the number of scans.
	Scans uint64 `json:"scans,omitempty"`
	// EmptyScans is the number of these scans that did not even find the key that they started at.
	EmptyScans uint64 `json:"empty_scans,omitempty"`
	// ScannedKeys is the number of keys that the scans returned.
	ScannedKeys uint64 `json:"scanned_keys,omitempty"`
}

// newReads returns the counts of a load.
func newReads(measured *load.Measurement) Reads {
	return Reads{
		Gets:        measured.Gets,
		Found:       measured.Gets - measured.NotFound,
		Scans:       uint64(measured.Response(load.RangeScan).TotalCount()),
		EmptyScans:  measured.EmptyScans,
		ScannedKeys: measured.ScannedKeys,
	}
}

// Add adds other to r.
func (r *Reads) Add(other Reads) {
	r.Gets += other.Gets
	r.Found += other.Found
	r.Scans += other.Scans
	r.EmptyScans += other.EmptyScans
	r.ScannedKeys += other.ScannedKeys
}

// TotalReads returns the sum of the reads in a variant's trials, or in all trials if id is empty. It
// includes invalid trials, because missing keys may be what made them invalid.
func (r *Run) TotalReads(id string) Reads {
	var total Reads
	for i := range r.Trials {
		if t := &r.Trials[i]; t.Kind != TrialProfile && (id == "" || t.Variant == id) {
			total.Add(t.Reads)
		}
	}
	return total
}

// FoundFraction returns the fraction of the gets and scans that found their key, and whether there were
// any.
func (r *Reads) FoundFraction() (float64, bool) {
	found, reads := r.hits()
	return found / max(reads, 1), reads > 0
}

// hits returns the number of gets and scans that found their key, and that of all.
func (r *Reads) hits() (found, reads float64) {
	return float64(r.Found + r.Scans - r.EmptyScans), float64(r.Gets + r.Scans)
}

// KeysPerScan returns the mean number of keys that a scan returned, and whether there were any scans.
func (r *Reads) KeysPerScan() (float64, bool) {
	return float64(r.ScannedKeys) / float64(max(r.Scans, 1)), r.Scans > 0
}

var readMetrics = []Metric{
	{
		Key:            MetricFoundFraction,
		Name:           "found",
		Title:          "fraction of gets and scans that found their key",
		Unit:           UnitFraction,
		HigherIsBetter: true,
		Rule:           SumOverSum(func(t *Trial) (found, reads float64) { return t.Reads.hits() }),
	},
	{
		Key:            MetricKeysPerScan,
		Name:           "keys/scan",
		Title:          "mean number of keys that a scan returned",
		Unit:           UnitCount,
		HigherIsBetter: true,
		Rule: SumOverSum(func(t *Trial) (keys, scans float64) {
			return float64(t.Reads.ScannedKeys), float64(t.Reads.Scans)
		}),
	},
}
