package auth

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestFilesThatWindowsHasSaved(t *testing.T) {
	for name, saveAs := range map[string]encoding.Encoding{
		"UTF-8 with a mark": unicode.UTF8BOM,
		"UTF-16":            unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	} {
		t.Run(name, func(t *testing.T) {
			ca := newCA(t)
			files := ca.issue(t, Identity{Name: "app"}, day)
			node := ca.issue(t, Identity{Name: "node1", NodeID: 1}, day)
			for _, path := range []string{files.Cert, files.Key, files.CA, node.Cert, filepath.Join(ca.dir, "ca.key")} {
				text, err := os.ReadFile(path)
				require.NoError(t, err)
				text, err = saveAs.NewEncoder().Bytes(bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")))
				require.NoError(t, err)
				require.NoError(t, os.WriteFile(path, text, 0o600))
			}

			load(t, files, io.Discard)
			reopened, err := OpenCA(ca.dir)
			require.NoError(t, err)
			assert.True(t, reopened.certificate.Equal(ca.certificate))
			hosts, err := reopened.NodeHosts()
			require.NoError(t, err)
			assert.Len(t, hosts, 1)
		})
	}
}
