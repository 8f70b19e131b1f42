package results

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestReadRunRefuses: a folder without a run is a usage error in one line; an unreadable file
// is not.
func TestReadRunRefuses(t *testing.T) {
	whole, err := json.Marshal(recorded())
	require.NoError(t, err)
	edit := func(change func(*Run)) string {
		run := recorded()
		change(run)
		raw, err := json.Marshal(run)
		require.NoError(t, err)
		return string(raw)
	}
	for name, c := range map[string]struct{ json, want string }{
		"empty":           {"", "run.json is cut short or damaged: unexpected end of JSON input at byte 0"},
		"truncated":       {string(whole[:len(whole)/2]), "run.json is cut short or damaged: unexpected end of JSON input at byte "},
		"no JSON":         {"hello", "run.json is cut short or damaged: invalid character 'h'"},
		"null":            {"null", "run.json has schema 0; this build reads 4"},
		"a list":          {"[]", "run.json: the record has type array, not results.Run"},
		"a newer schema":  {edit(func(r *Run) { r.Schema = 5 }), "run.json has schema 5; this build reads 4"},
		"another unit":    {edit(func(r *Run) { r.Experiment.Metric = "p99-latency-ms" }), `metric "p99-latency-ms" is not one of auto, ops/s, MB/s, p50,`},
		"a text figure":   {`{"schema": 2, "trials": [{"ops_per_s": "5 k"}]}`, "run.json: trials.ops_per_s has type string, not float64"},
		"an ID twice":     {edit(func(r *Run) { r.Variants[1].ID = "v01" }), `variant ID "v01" is empty or there twice`},
		"a lost variant":  {edit(func(r *Run) { r.Trials[1].Variant = "v77" }), `trial 2 is of variant "v77", which is not there`},
		"a lost baseline": {edit(func(r *Run) { r.Variants[1].BaselineID = "v77" }), "variant v02 is against v77, which is not there"},
		"a huge block":    {edit(func(r *Run) { r.Trials[0].Repetition = 1 << 40 }), "trial 1 is of block 1099511627776"},
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, RunFile), []byte(c.json), 0o600))
		_, err := ReadRun(dir)
		require.Error(t, err, "%v", name)
		assert.ErrorContains(t, err, c.want, "%v", name)
		assert.NotContains(t, err.Error(), "\n", "%v", name)
		assert.True(t, errors.As(err, new(*UsageError)), "%v", name)
	}
	file := filepath.Join(t.TempDir(), "f")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	for _, dir := range []string{t.TempDir(), file, filepath.Join(file, "nothing")} {
		_, err := ReadRun(dir)
		require.Error(t, err, "%s", dir)
		require.True(t, strings.HasSuffix(err.Error(), " is no run folder: run.json: file does not exist"), "%s", dir)
		require.True(t, errors.As(err, new(*UsageError)), "%s", dir)
	}
	unreadable := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(unreadable, RunFile), 0o700))
	_, err = ReadRun(unreadable)
	require.Error(t, err, "what cannot be read")
	require.False(t, errors.As(err, new(*UsageError)), "what cannot be read")
}
