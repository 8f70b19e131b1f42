package doc

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"raftlab/internal/printable"
)

// showOnTerminal writes a document to a pseudo-terminal, as raftbench does, and returns what arrives there.
func showOnTerminal(t *testing.T, d Document) string {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("skipped because it needs a pseudo-terminal: %v", err)
	}
	defer func() { _ = screen.Close() }()
	require.NoError(t, unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(screen.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	out, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	defer func() { _ = out.Close() }()

	require.NoError(t, d.WriteText(printable.NewWriter(out)))
	_, err = out.WriteString("$")
	require.NoError(t, err)
	shown, err := bufio.NewReader(screen).ReadString('$')
	require.NoError(t, err)
	return strings.NewReplacer("\r", "", "$", "").Replace(shown)
}

func TestConclusionStandsOutOnATerminal(t *testing.T) {
	d := Document{Compact: true, Intro: []Block{Conclusions{{Text: "Keep \x1b[2J."}}, Paragraph{Text: "More."}}}
	const plain = "=> Keep ?[2J.\n  More.\n"
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	assert.Equal(t, "\x1b[1m=> Keep ?[2J.\x1b[0m\n  More.\n", showOnTerminal(t, d))

	var file strings.Builder
	require.NoError(t, d.WriteText(&file))
	assert.Equal(t, plain, file.String())

	for name, value := range map[string]string{"NO_COLOR": "1", "TERM": "dumb"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			assert.Equal(t, plain, showOnTerminal(t, d))
		})
	}
}
