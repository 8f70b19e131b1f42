package target

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/setting"
)

const secret = "hunter2"

func TestCredentialFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(path, []byte(" from file \r\n"), 0o600))
	t.Setenv("STORE_PASSWORD", secret)

	got, err := CredentialFile(path).Secret("STORE_PASSWORD")
	require.NoError(t, err)
	assert.Equal(t, " from file ", got, "the file takes precedence, and only the line break is trimmed")
	got, err = CredentialFile("").Secret("STORE_PASSWORD")
	require.NoError(t, err)
	assert.Equal(t, secret, got)

	_, err = CredentialFile("").Path("STORE_PASSWORD")
	require.ErrorContains(t, err, "STORE_PASSWORD must be the path of a file")
	assert.NotContains(t, err.Error(), secret)
	t.Setenv("STORE_KEY", path)
	got, err = CredentialFile("").Path("STORE_KEY")
	require.NoError(t, err)
	assert.Equal(t, path, got)

	require.NoError(t, os.WriteFile(path, []byte("\n"), 0o600))
	_, err = CredentialFile(path).Secret("STORE_PASSWORD")
	require.ErrorContains(t, err, "is empty")
}

func TestErrorDoesNotQuoteSecret(t *testing.T) {
	var settings struct {
		User     UserName       `setting:"user"`
		Password CredentialFile `setting:"password-file"`
	}
	for name, value := range map[string]string{"user": "root:" + secret, "password-file": secret} {
		s, _ := setting.Lookup(&settings, name)
		err := s.Set(value)
		require.ErrorContains(t, err, name+" must")
		assert.NotContains(t, err.Error(), secret)
		assert.Empty(t, s.String())
	}
}
