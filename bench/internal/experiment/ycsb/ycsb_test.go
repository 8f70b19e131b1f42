package ycsb

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func valuesOf(w *Workload) map[string]string {
	values := map[string]string{}
	for _, s := range w.Settings {
		values[s.Name] = s.Value
	}
	return values
}

// TestCoreWorkloads checks A to F against their definitions, both by name and as files with the
// properties of YCSB's stock files, some of which have CRLF line endings.
func TestCoreWorkloads(t *testing.T) {
	const header = "# A comment.\r\n\r\nrecordcount=1000\r\noperationcount=1000\r\n" +
		"workload=site.ycsb.workloads.CoreWorkload\r\nreadallfields=true\r\n"
	tests := map[string]struct {
		file string
		want map[string]string
	}{
		"ycsb-a": {
			file: "readproportion=0.5\nupdateproportion=0.5\nscanproportion=0\ninsertproportion=0\nrequestdistribution=zipfian",
			want: map[string]string{"read-ratio": "0.5"},
		},
		"ycsb-b": {
			file: "readproportion=0.95\nupdateproportion=0.05\nrequestdistribution=zipfian",
			want: map[string]string{"read-ratio": "0.95"},
		},
		"ycsb-c": {
			file: "readproportion=1\nupdateproportion=0\nrequestdistribution=zipfian",
			want: map[string]string{"read-ratio": "1"},
		},
		"ycsb-d": {
			file: "readproportion=0.95\nupdateproportion=0\ninsertproportion=0.05\nrequestdistribution=latest",
			want: map[string]string{"read-ratio": "0.95", "insert-ratio": "0.05", "key-distribution": "latest"},
		},
		"ycsb-e": {
			file: "readproportion=0\nupdateproportion=0\nscanproportion=0.95\ninsertproportion=0.05\n" +
				"requestdistribution=zipfian\nmaxscanlength=100\nscanlengthdistribution=uniform",
			want: map[string]string{"scan-ratio": "0.95", "insert-ratio": "0.05", "scan-length": "1-100"},
		},
		"ycsb-f": {
			file: "readproportion=0.5\nupdateproportion=0\nreadmodifywriteproportion=0.5\nrequestdistribution=zipfian",
			want: map[string]string{"read-ratio": "0.5", "rmw-ratio": "0.5"},
		},
	}
	require.Len(t, Names(), len(tests))
	for name, tt := range tests {
		want := map[string]string{
			"op": "mixed", "read-ratio": "0", "scan-ratio": "0", "insert-ratio": "0", "rmw-ratio": "0",
			"keys": "1000", "key-distribution": "zipfian", "key-order": "hashed", "key-size": "23",
			"value-size": "1000", "scan-length": "1-1000", "scan-length-distribution": "uniform",
		}
		maps.Copy(want, tt.want)
		builtIn, err := Load(name)
		require.NoError(t, err)
		assert.Equal(t, want, valuesOf(builtIn), name)
		assert.Empty(t, builtIn.Warnings.Strings())

		path := filepath.Join(t.TempDir(), "properties")
		require.NoError(t, os.WriteFile(path, []byte(header+tt.file), 0o600))
		fromFile, err := Load(path)
		require.NoError(t, err)
		assert.Equal(t, want, valuesOf(fromFile), name)
		assert.Equal(t, []string{"line 4: operationcount=1000 has no effect, because a trial lasts for --duration"},
			fromFile.Warnings.Strings())
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]map[string]string{
		"": {"read-ratio": "0.95", "key-distribution": "uniform"},
		// The default proportions remain, and all are weights.
		"insertproportion=1": {"read-ratio": "0.475", "insert-ratio": "0.5"},

		"recordcount = 7":               {"keys": "7"},
		"threadcount=3\nzeropadding=28": {"clients": "3", "key-size": "32"},

		"! comment\n fieldcount : 4\nfieldlength 8 ": {"value-size": "32"},

		"fieldcount=1\nfieldlengthdistribution=uniform\nminfieldlength=10": {"value-size": "10-100"},
	} {
		w, err := Parse("recordcount=5\n" + text)
		require.NoError(t, err, text)
		assert.Subset(t, valuesOf(w), want, text)
	}
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		"readProportoin=0.2":                   "line 2: readProportoin=0.2 is unknown (did you mean readproportion?)",
		"deleteproportion=0.5":                 "line 2: deleteproportion=0.5 is not supported",
		"writeallfields=no":                    "line 2: writeallfields=no is not supported",
		"target=100":                           "line 2: target=100 is not supported",
		"batch.size=10":                        "line 2: batch.size=10 is not supported",
		"insertcount=4":                        "line 2: insertcount=4 is not supported",
		"\nrequestdistribution=hotspot":        "line 3: requestdistribution=hotspot is not supported; use uniform or",
		"readallfields=false":                  "line 2: readallfields=false is not supported",
		"insertstart=5":                        "line 2: insertstart=5 is not supported",
		"dataintegrity=true":                   "line 2: dataintegrity=true is not supported",
		"workload=my.Workload":                 "line 2: workload=my.Workload is not supported",
		"fieldlengthdistribution=uniform":      "line 2: fieldlengthdistribution=uniform requires fieldcount=1",
		"recordcount=0":                        "line 2: recordcount=0 is not an integer from 1",
		"operationcount=many":                  "line 2: operationcount=many is not an integer",
		"scanproportion=NaN":                   "line 2: scanproportion=NaN is not a number",
		"readproportion=0\nupdateproportion=0": "line 2: readproportion=0 leaves no operations",
	} {
		_, err := Parse("recordcount=5\n" + text)
		require.ErrorContains(t, err, want)
	}
	_, err := Parse("")
	require.ErrorContains(t, err, "recordcount is missing")
	_, err = Load("ycsb-g")
	require.ErrorContains(t, err, "the built-in workloads are ycsb-a, ycsb-b")
}

func TestAllProblemsAreListed(t *testing.T) {
	_, err := Parse("insertstart=5\ntable=t\nfieldcount=x\nrequestdistribution=hotspot")
	require.Error(t, err)
	lines := strings.Split(err.Error(), "\n")
	require.Len(t, lines, 4, "%v", err)
	for i, want := range []string{"recordcount is missing", "line 1: ", "line 3: ", "line 4: "} {
		assert.True(t, strings.HasPrefix(lines[i], want), lines[i])
	}
}

// The properties of a binding and of YCSB's output get a note, which omits their values.
func TestPropertiesWithoutEffect(t *testing.T) {
	w, err := Parse("workload=core\nrecordcount=5\ntable=t\nredis.password=secret\nhosts=a,\\\r\n  secret\n" +
		"measurementtype=raw\nhotspotdatafraction=0.2\nwriteallfields=false\nmaxexecutiontime=60\ninsertcount=5")
	require.NoError(t, err)
	assert.Equal(t, []string{
		"line 10: maxexecutiontime=60 has no effect, because a trial lasts for --duration",
		"line 9: writeallfields=false has no effect, because a put writes the whole record",
		"these properties are ignored: " +
			"hosts, hotspotdatafraction, measurementtype, redis.password, table",
	}, w.Warnings.Strings())
}

// A file is either translated or rejected with a reason.
func FuzzParse(f *testing.F) {
	f.Add("recordcount=5\nhosts=a,\\\n b\nreadproportion : 0.5")
	f.Fuzz(func(t *testing.T, text string) {
		if w, err := Parse(text); err == nil {
			require.Contains(t, valuesOf(w), "keys")
		}
	})
}
