package report_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
)

// The commit is that of raftkv or, for another store, that of raftbench.
func TestShortCommit(t *testing.T) {
	for serverInfo, want := range map[string]string{
		"":                                  "0123456",
		"etcd 3.6.5":                        "0123456",
		"89abcdef-dirty go1.26, etcd 3.6.5": "89abcdef-dirty",
		"unknown go1.26":                    "unknown",
	} {
		assert.Equal(t, want, report.ShortCommit(results.Environment{Commit: "0123456", ServerInfo: serverInfo}), serverInfo)
	}
}

func TestFormatBuild(t *testing.T) {
	for want, env := range map[string]results.Environment{
		"raftlab 1.2.3 (0123456)": {Version: "1.2.3", Commit: "0123456", ServerInfo: "etcd 3.6.5"},
		"raftlab 1.0.0 (89abcde)": {Version: "1.2.3", ServerVersion: "1.0.0", ServerInfo: "89abcde go1.26"},
		"raftlab 1.0.0 (v1.0.0)":  {Version: "1.2.3", ServerVersion: "1.0.0", ServerInfo: "v1.0.0 go1.26"},
		"raftlab 1.2.3":           {Version: "1.2.3", Commit: "unknown"}, // a user's own program
		"raftlab 0123456":         {Commit: "0123456"},                   // a run that recorded no version
	} {
		assert.Equal(t, want, report.FormatBuild(env))
	}
}
