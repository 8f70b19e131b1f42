package raftbench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/bench/target"
	"raftlab/kv/setting"
	"raftlab/transport/auth"
)

// issueClient returns the files of a client that ca has certified.
func issueClient(t *testing.T, ca *auth.CA) auth.Files {
	t.Helper()
	files, err := ca.Issue(auth.Identity{Name: "client"}, nil, 365*24*time.Hour)
	require.NoError(t, err)
	return files
}

// startTLSStore starts a jsonStore that requires mutual TLS.
func startTLSStore(t *testing.T) (address string, client auth.Files) {
	t.Helper()
	ca, err := auth.OpenCA(t.TempDir())
	require.NoError(t, err)
	files, err := ca.Issue(auth.Identity{NodeID: 1, Name: "server"}, []string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	certificate, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(t, err)
	pem, err := os.ReadFile(files.CA)
	require.NoError(t, err)

	server := httptest.NewUnstartedServer(&jsonStore{values: map[string]string{}, sizes: map[int]int{}})
	server.TLS = &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{certificate},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    x509.NewCertPool(),
	}
	require.True(t, server.TLS.ClientCAs.AppendCertsFromPEM(pem))
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), issueClient(t, ca)
}

// startTLSCluster starts a raftkv node that requires mutual TLS.
func startTLSCluster(t *testing.T) (address string, client auth.Files) {
	t.Helper()
	root := t.TempDir()
	c := clustertest.Start(t, cluster.Config{Nodes: 1, TLS: cluster.TLSOn, DataRoot: root})
	paths, err := filepath.Glob(filepath.Join(root, "*", "ca.crt"))
	require.NoError(t, err)
	require.Len(t, paths, 1)
	ca, err := auth.OpenCA(filepath.Dir(paths[0]))
	require.NoError(t, err)
	return c.Endpoints()[0], issueClient(t, ca)
}

// The same flags, and their aliases, connect to every kind of target.
func TestTLSFlags(t *testing.T) {
	file := experimentFile(t, "name: x\nfixed: {op: put, clients: 2, keys: 20}\n"+
		"measure: {warmup: 0s, duration: 200ms, repetitions: 1}\n")
	for name, tt := range map[string]struct {
		start func(*testing.T) (string, auth.Files)
		args  []string
	}{
		"raftkv":  {start: startTLSCluster},
		"service": {start: startTLSStore, args: []string{servicePut, "-H", "X-Token: " + serviceToken}},
	} {
		t.Run(name, func(t *testing.T) {
			address, client := tt.start(t)
			spellings := [][]string{
				{"--tls-ca", client.CA, "--tls-cert", client.Cert, "--tls-key", client.Key},
				{"--cacert", client.CA, "--cert", client.Cert, "--key", client.Key},
				{"--cacert", client.CA, "--tls-ca", client.CA, "--tls-cert", client.Cert, "--key", client.Key},
			}
			if testing.Short() {
				spellings = spellings[2:] // the one that mixes names and aliases
			}
			for _, flags := range spellings {
				retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
					dir := newRunPath(t)
					run := []string{"run", file, "--endpoints", address, "--out", dir, "--no-profiles"}
					code, _, stderr := raftbench(t.Context(), slices.Concat(run, tt.args, flags)...)
					if assert.Equal(try, exitDone, code, "%q: %s", flags, stderr) {
						command := readRun(t, dir).Command
						assert.Subset(t, command, []string{"--tls-ca", "--tls-cert", "--tls-key"})
						assert.NotContains(t, command, "--cacert")
					}
				})
			}
		})
	}
}

// The variables for raftkv must not send its client certificate to another store.
func TestTLSVariablesAreOnlyForRaftkv(t *testing.T) {
	address, client := startTLSStore(t)
	t.Setenv("RAFTKV_TLS_CA", client.CA)
	t.Setenv("RAFTKV_TLS_CERT", client.Cert)
	t.Setenv("RAFTKV_TLS_KEY", "missing")
	code, output := runService(t, "https://"+address, servicePut)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, output, "TLS failed: check --tls-ca, --tls-cert and --tls-key")
}

func TestTLSFlagsBecomeSettings(t *testing.T) {
	type natsSettings struct {
		CA target.CredentialFile `setting:"tlsca" needs:"topology=external" usage:"CA file"`
	}
	for name, want := range map[string]string{"etcd": "cacert", "nats": "tlsca"} {
		f := &runFlags{targets: experiment.NewRegistry()}
		require.NoError(t, f.targets.AddSystem(target.System{
			Name:     "nats",
			Settings: &natsSettings{},
			Connect: func(context.Context, target.Connection) (target.Client, error) {
				return nil, errors.ErrUnsupported
			},
		}))
		cmd := f.command()
		require.NoError(t, cmd.ParseFlags([]string{"--endpoints=host:1", "--tls-ca=tls.go"}))
		_, m, err := f.expand(cmd, experimentFile(t, "name: x\nfixed: {target: "+name+"}\n"))
		require.NoError(t, err, name)
		field, ok := setting.Lookup(m.Variants[0].Settings.SystemSettings(), want)
		require.True(t, ok, name)
		assert.Equal(t, "tls.go", field.String(), name)
	}
}

func TestInvalidTLSFlags(t *testing.T) {
	const etcd = "--endpoints host:1 --set target=etcd "
	for flags, want := range map[string]string{
		"--tls-ca a --cacert b":                 "--tls-ca conflicts with its alias --cacert;",
		"--key a --tls-key b":                   "--tls-key conflicts with its alias --key;",
		"--key secret":                          "--tls-key has no effect without --endpoints",
		"--cert a":                              "--tls-cert a has no effect without --endpoints",
		"--set target=etcd -k":                  "--insecure has no effect without --endpoints",
		"--endpoints host:1 --cname a":          "--cname a has no effect with target=raftkv",
		"--endpoints host:1 -k":                 "--insecure has no effect with target=raftkv",
		etcd + "--cacert missing":               "--tls-ca must be the path of a file",
		etcd + "--tls-ca a --set cacert=tls.go": "--tls-ca a conflicts with the setting cacert",
	} {
		code, _, stderr := raftbench(t.Context(), strings.Fields("run "+flags)...)
		assert.Equal(t, exitUsage, code, flags)
		assert.Contains(t, stderr, want)
	}
}
