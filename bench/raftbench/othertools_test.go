package raftbench

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCommandsOfOtherLoadGenerators(t *testing.T) {
	for _, tt := range []struct{ typed, want string }{
		{"-c 64 -d 10s", "--clients 64 --duration 10s"},
		{"run -d 10", "--duration 10s"},
		{"run -d 1.5", "--duration 1.5s"},
		{"run -t4 -c100 -d30s --latency", "--clients 100 --duration 30s"},
		{"run -c 100 -R2000 http://127.0.0.1:21001/", "--clients 100 --rate 2000 --endpoints 127.0.0.1:21001"},
		{"run -n 10000 -c 50", "--clients 50"},
		{"run -z 10s -q 500", "--duration 10s --rate 500"},
		{"run --concurrency 50 --connections 5 --rps 200", "--clients 50 --conns 5 --rate 200"},
		{"run quick -o dir --verify", "--out dir --verify quick"},
		{"localhost:21001", "--endpoints localhost:21001"},
		{"run --insecure a:1,b:2", "--endpoints a:1,b:2"},
		{`run --insecure --call p.S/Put -d {"a":1} h:1`, "--put p.S/Put --endpoints h:1"},
	} {
		code, _, stderr := raftbench(t.Context(), strings.Fields(tt.typed)...)
		assert.Equal(t, exitUsage, code, tt.typed)
		assert.Contains(t, stderr, "; try: raftbench run "+tt.want+"\n")

		corrected := strings.Fields("run " + tt.want)
		assert.NoError(t, checkForeignUsage("raftbench", corrected))
		requireValid(t, corrected)
	}
}

func TestCorrectedCommandHasNoSecrets(t *testing.T) {
	_, _, stderr := raftbench(t.Context(), "run", "-H", "Authorization: secret", "https://me:secret@h/kv")
	assert.Contains(t, stderr, "--cname h --endpoints h:443 --put 'PUT /kv/${key}'")
	assert.NotContains(t, stderr, "secret")
}
