package main

import (
	"os"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"raftlab/internal/testutil"
)

// asProgram is an environment variable that makes this test binary run the program.
const asProgram = "RAFTLAB_TEST_PROGRAM"

// The environment names a proxy that doesn't exist. No command and no node may use it.
func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
	}
	if err := os.Setenv("HTTPS_PROXY", "http://127.0.0.1:1"); err != nil {
		panic(err)
	}
	testutil.InstallResolver()
	goleak.VerifyTestMain(m)
}

// byName returns a loopback address with a host name for which Go would use a proxy. Go
// exempts 127.0.0.1 and localhost, but not LOCALHOST.
func byName(address string) string { return strings.Replace(address, "127.0.0.1", "LOCALHOST", 1) }
