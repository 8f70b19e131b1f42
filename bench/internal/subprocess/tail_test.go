package subprocess

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/secret"
)

// Wherever the retained output begins, no part of a secret remains.
func TestTailDoesNotSplitSecrets(t *testing.T) {
	const token = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	for kept := range len(token) + 1 {
		tail := Tail{Secrets: secret.NewSet(token)}
		_, _ = fmt.Fprint(&tail, "start ", token, strings.Repeat(".", maxTailSize-kept))
		assert.Empty(t, strings.Trim(tail.LastLine(), "."), kept)
	}
}
