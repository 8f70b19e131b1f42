package page_test

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/page"
	"raftlab/internal/testutil"
)

// The widths of a page in CSS pixels. That of paper is A4 without its margins.
const (
	desktop = 1400
	phone   = 375
	paper   = 718
)

// browserTimeout limits each command to the browser. The slowest one, printing, takes a few seconds.
const browserTimeout = time.Minute

// browser is a tab of headless Chromium, which it controls through the DevTools protocol. Chromium's flags can
// neither press a key nor make a window as narrow as a phone.
type browser struct {
	t                   *testing.T
	commands, responses *os.File
	reader              *bufio.Reader
	session             string
	lastID              int
}

// params are those of a command of the DevTools protocol.
type params map[string]any

// startBrowser skips the test if it is short, or if Chromium is not installed.
func startBrowser(t *testing.T) *browser {
	t.Helper()
	testutil.SkipIfShort(t)
	names := []string{"chromium", "chromium-browser", "google-chrome"}
	i := slices.IndexFunc(names, func(name string) bool {
		_, err := exec.LookPath(name)
		return err == nil
	})
	if i < 0 {
		t.Skip("Chromium is not on the PATH")
	}

	input, commands, err := os.Pipe()
	require.NoError(t, err)
	responses, output, err := os.Pipe()
	require.NoError(t, err)
	ctx, kill := context.WithCancel(context.WithoutCancel(t.Context()))
	cmd := exec.CommandContext(ctx, names[i],
		"--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--user-data-dir="+t.TempDir(), "--remote-debugging-pipe")
	cmd.ExtraFiles = []*os.File{input, output}
	require.NoError(t, cmd.Start())
	require.NoError(t, input.Close())
	require.NoError(t, output.Close())
	t.Cleanup(func() { // Chromium exits when its pipe is closed, after the processes that write to its directory
		assert.NoError(t, commands.Close())
		defer time.AfterFunc(browserTimeout, kill).Stop()
		assert.NoError(t, cmd.Wait())
		assert.NoError(t, responses.Close())
	})

	b := &browser{t: t, commands: commands, responses: responses, reader: bufio.NewReader(responses)}
	target := b.call("Target.createTarget", params{"url": "about:blank"})["targetId"]
	b.session, _ = b.call("Target.attachToTarget", params{"targetId": target, "flatten": true})["sessionId"].(string)
	return b
}

// call sends a command, and returns its result.
func (b *browser) call(method string, p params) map[string]any {
	b.t.Helper()
	b.lastID++
	command := params{"id": b.lastID, "method": method, "params": p}
	if b.session != "" {
		command["sessionId"] = b.session
	}
	encoded, err := json.Marshal(command)
	require.NoError(b.t, err)
	_, err = b.commands.Write(append(encoded, 0))
	require.NoError(b.t, err)

	require.NoError(b.t, b.responses.SetReadDeadline(time.Now().Add(browserTimeout)))
	for {
		message, err := b.reader.ReadBytes(0)
		require.NoError(b.t, err, method)
		var response struct {
			ID     int            `json:"id"`
			Result map[string]any `json:"result"`
			Error  map[string]any `json:"error"`
		}
		require.NoError(b.t, json.Unmarshal(message[:len(message)-1], &response))
		if response.ID == b.lastID { // the others are events
			require.Empty(b.t, response.Error, method)
			return response.Result
		}
	}
}

// open loads a page from a file, in a window of the given width.
func (b *browser) open(html string, width int) {
	b.t.Helper()
	file := filepath.Join(b.t.TempDir(), page.HTMLFile)
	require.NoError(b.t, os.WriteFile(file, []byte(html), 0o600))
	b.call("Emulation.setDeviceMetricsOverride",
		params{"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false})
	b.call("Page.navigate", params{"url": "file://" + file})
	b.eval(`new Promise(done => document.readyState === "complete" ? done() : addEventListener("load", () => done()))`)
	b.eval(`window.all = (selector, below = document) => [...below.querySelectorAll(selector)]; null`)
}

// eval returns the value of a script's last statement. The script can call all(selector) for a list of elements.
func (b *browser) eval(script string) any {
	b.t.Helper()
	response := b.call("Runtime.evaluate", params{"expression": script, "returnByValue": true, "awaitPromise": true})
	require.Empty(b.t, response["exceptionDetails"], script)
	result, _ := response["result"].(map[string]any)
	return result["value"]
}

// check asserts that an expression is true.
func (b *browser) check(expression string, msgAndArgs ...any) {
	b.t.Helper()
	assert.Equal(b.t, true, b.eval(expression), msgAndArgs...) //nolint:testifylint // the value can be of any type
}

// press presses a key, such as "ArrowDown".
func (b *browser) press(key string) {
	b.t.Helper()
	b.call("Input.dispatchKeyEvent", params{"type": "rawKeyDown", "key": key, "code": key})
}
