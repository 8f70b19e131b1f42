package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadFile(t *testing.T) {
	for _, test := range []struct{ name, saved, want string }{
		{name: "empty"},
		{name: "UTF-8", saved: "a=é\n", want: "a=é\n"},
		{name: "UTF-8 with a mark", saved: "\xef\xbb\xbfa=é\n", want: "a=é\n"},
		{name: "UTF-16LE", saved: "\xff\xfea\x00=\x00\xe9\x00\n\x00", want: "a=é\n"},
		{name: "UTF-16BE", saved: "\xfe\xff\x00a\x00=\x00\xe9\x00\n", want: "a=é\n"},
		{name: "not UTF-8", saved: "a=\xe9\n", want: "a=\xe9\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(path, []byte(test.saved), 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := ReadFile(path); err != nil || string(got) != test.want {
				t.Errorf("ReadFile() = %q, %v, want %q", got, err, test.want)
			}
		})
	}
}

func TestReadFileHasALimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, make([]byte, MaxSize), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadFile(path); err != nil || len(got) != MaxSize {
		t.Errorf("ReadFile() = %d bytes, %v, want %d", len(got), err, MaxSize)
	}
	if _, err := ReadFile("/dev/zero"); err == nil || !strings.Contains(err.Error(), "maximum size of 1 MiB") {
		t.Errorf("ReadFile(/dev/zero) = %v, want an error that names the limit", err)
	}
}
