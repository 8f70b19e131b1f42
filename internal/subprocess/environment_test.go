package subprocess

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAbbreviateHome(t *testing.T) {
	t.Setenv("HOME", "/home/ann/")
	for path, want := range map[string]string{
		"/home/ann":               "~",
		"/home/ann/go/bin/raftkv": "~/go/bin/raftkv",
		"/home/anna/raftkv":       "/home/anna/raftkv",
		"bin/raftkv":              "bin/raftkv",
	} {
		assert.Equal(t, want, AbbreviateHome(path))
	}

	t.Setenv("HOME", "/") // as in a container whose user has no account
	assert.Equal(t, "/tmp", AbbreviateHome("/tmp"))
}
