package target

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"raftlab/kv/setting"
)

// CredentialFile is the type for a setting that names a file containing a password, token, key or
// certificate. The empty string means no file.
//
// Runs record their settings, so the secret itself must never be one. A value that is not the path
// of a file is therefore rejected before anything is recorded, and the error does not quote it, in
// case it is the secret.
type CredentialFile string

// UnmarshalText implements [encoding.TextUnmarshaler]. It fails unless path is empty or names a
// regular file.
func (f *CredentialFile) UnmarshalText(path []byte) error {
	if len(path) > 0 {
		info, err := os.Stat(string(path)) //nolint:gosec // the user chose this file
		if err != nil {
			return setting.RedactValue(fmt.Errorf("must be the path of a file: %w", errors.Unwrap(err)))
		}
		if !info.Mode().IsRegular() {
			return errors.New("must be a regular file, because it is read again for each connection")
		}
	}
	*f = CredentialFile(path)
	return nil
}

// Path returns the path of the file. If f is empty, it falls back to the path in the given
// environment variable, and returns "" if that is empty too. It fails if the variable does not name
// a regular file; the error then omits a value that may be a secret.
func (f CredentialFile) Path(variable string) (string, error) {
	if f == "" {
		if err := f.UnmarshalText([]byte(os.Getenv(variable))); err != nil {
			return "", fmt.Errorf("%s %w", variable, err)
		}
	}
	return string(f), nil
}

// Secret returns the contents of the file without trailing line breaks. If f is empty, it returns
// the value of the given environment variable, which may be empty. It fails if the file is
// unreadable or empty.
func (f CredentialFile) Secret(variable string) (string, error) {
	if f == "" {
		return os.Getenv(variable), nil
	}
	content, err := os.ReadFile(string(f))
	if err != nil {
		return "", err
	}
	secret := strings.TrimRight(string(content), "\r\n")
	if secret == "" {
		return "", fmt.Errorf("%s is empty: write the secret into it", f)
	}
	return secret, nil
}

// UserName is the type for a setting that names a user. It keeps passwords out of the recorded
// settings by rejecting the form user:password.
type UserName string

// UnmarshalText implements [encoding.TextUnmarshaler]. It fails if name contains a colon, and the
// error does not quote the value.
func (u *UserName) UnmarshalText(name []byte) error {
	if strings.Contains(string(name), ":") {
		return setting.RedactValue(errors.New(
			"must not contain a password, since runs record their settings: use a file or an environment variable"))
	}
	*u = UserName(name)
	return nil
}
