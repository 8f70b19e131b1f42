package target

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"raftlab/kv/setting"
)

// CredentialFile is a type for settings that name a file with a password, token, key or certificate. Runs record their
// settings, so a secret must never be one itself. A value that isn't a file is rejected before anything is recorded,
// and the error doesn't repeat it, since it may be the secret. The empty value means no file.
type CredentialFile string

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *CredentialFile) UnmarshalText(path []byte) error {
	if len(path) > 0 {
		info, err := os.Stat(string(path)) //nolint:gosec // the file that the user named
		if err != nil {
			return setting.HideValue(fmt.Errorf("must be the path of a file: %w", errors.Unwrap(err)))
		}
		if !info.Mode().IsRegular() {
			return errors.New("is not a regular file, which each connection can read again")
		}
	}
	*f = CredentialFile(path)
	return nil
}

// Path returns the file's path or, without a file, the path in an environment variable; "" if there is neither.
// An error never contains the variable's value.
func (f CredentialFile) Path(variable string) (string, error) {
	if f == "" {
		if err := f.UnmarshalText([]byte(os.Getenv(variable))); err != nil {
			return "", fmt.Errorf("%s %w", variable, err)
		}
	}
	return string(f), nil
}

// Secret returns the file's content without the final line break or, without a file, the value of an environment
// variable; "" if there is neither. An empty file is an error.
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

// UserName is a type for settings that name a user. It rejects the form user:password, without repeating the value.
type UserName string

// UnmarshalText implements encoding.TextUnmarshaler.
func (u *UserName) UnmarshalText(name []byte) error {
	if strings.Contains(string(name), ":") {
		return setting.HideValue(errors.New(
			"must not contain a password, since runs record their settings: use a file or an environment variable"))
	}
	*u = UserName(name)
	return nil
}
