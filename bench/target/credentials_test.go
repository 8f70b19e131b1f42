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
	assert.Equal(t, " from file ", got, "the file wins, and only the line break is dropped")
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

func TestSecretInASettingIsNotRepeated(t *testing.T) {
	var settings struct {
		User     UserName       `setting:"user"`
		Password CredentialFile `setting:"password-file"`
	}
	for name, value := range map[string]string{"user": "root:" + secret, "password-file": secret} {
		k, _ := setting.Named(&settings, name)
		err := k.Set(value)
		require.ErrorContains(t, err, name+" must")
		assert.NotContains(t, err.Error(), secret)
		assert.Empty(t, k.String())
	}
}

func TestCheckEndpoints(t *testing.T) {
	system := &System{Name: "mystore", Schemes: []string{"http", "https"}, CredentialsHint: "set STORE_PASSWORD"}
	require.NoError(t, system.ValidateEndpoints([]string{"a:1", "http://b:2", "https://[::1]:3/"}))
	require.ErrorContains(t, system.ValidateEndpoints([]string{"tls://a:1"}), "http://host:port or https://host:port")
	require.ErrorContains(t, system.ValidateEndpoints([]string{"://a:1"}), "is not host:port")
	require.ErrorContains(t, system.ValidateEndpoints([]string{"http://a"}), "is not host:port")
	require.ErrorContains(t, Find(Raftkv).ValidateEndpoints([]string{"http://a:1"}), "is not host:port")
	for _, endpoints := range [][]string{
		{secret + "@a:1"},
		{"a:1", "https://root:" + secret + "@b:2"},
		{"root:" + secret, "rest@a:1"},
		{"http://a:1/?token=" + secret},
	} {
		err := system.ValidateEndpoints(endpoints)
		require.ErrorContains(t, err, "set STORE_PASSWORD")
		assert.NotContains(t, err.Error(), secret)
	}
}
