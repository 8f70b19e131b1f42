package raftbench

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/internal/testutil"
)

func TestCommandsWithAnotherStore(t *testing.T) {
	type settings struct {
		Sync bool `setting:"fsync" role:"guarantee" usage:"sync each write"`
	}
	for _, tt := range testutil.FewIfShort(t, []struct {
		args string
		code int
		want string // a regular expression
	}{
		{args: "show store --fields", want: `^fsync .* sync each write \(affects a guarantee\)\n$`},
		{
			args: "list --set target=store",
			want: `(?s)^Load:\n  concurrency +How .*do not apply:.*\n  tls +it does not support tls=on\n`,
		},
		{args: "show other --fields", code: exitUsage, want: `"other" is not another store of this program`},
		{args: "run store", code: exitUsage, want: "measure it with --set target=store"},
		{args: "run --target store --endpoints host:1", code: exitUsage, want: "store does not support --endpoints:"},
		{args: "run --target store --profile-kind block", code: exitUsage, want: "does not support profile-kind=block:"},
		{args: "run failover --target raftkv,store", code: exitUsage, want: "store does not support the event "},
		{args: "run --target store --fsync maybe", code: exitUsage, want: `fsync="maybe"`},
		{args: "run --target store --explain", code: exitUsage, want: "the server of target=store runs only in real time"},
		{args: "run --explain --preset " + presetFile(t, "target: store"), code: exitUsage, want: "only in real time"},
		{args: "overview --target store", code: exitUsage, want: "target=store does not support "},
	}) {
		var output strings.Builder
		code := Run(t.Context(), strings.Fields("raftbench "+tt.args), &output, &output, fakestore.Stub("store", &settings{}))
		assert.Equal(t, tt.code, code, tt.args)
		assert.Regexp(t, tt.want, output.String(), tt.args)
	}
}
