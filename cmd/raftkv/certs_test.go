package main

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/transport/auth"
)

func TestCertificates(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	read := func() map[string]string {
		files := map[string]string{}
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		for _, e := range entries {
			content, err := os.ReadFile(filepath.Join(dir, e.Name()))
			require.NoError(t, err)
			files[e.Name()] = string(content)
		}
		return files
	}
	issue := func(args ...string) {
		t.Helper()
		got := raftkv(t.Context(), "", append([]string{"certs", dir}, args...)...)
		require.EqualValues(t, exitOK, got.code, "%+v", got)
		require.Contains(t, got.stdout, "client.crt", "%+v", got)
	}
	issue("--nodes", "1,2", "--host", "db.example.org")
	first := read()
	if len(first) != 12 { // of CA, administrator, client, any node and two nodes
		t.Errorf("%d files", len(first))
	}
	issue("--nodes", "2,3")
	for name, content := range read() {
		kept := name == "ca.crt" || name == "ca.key" || strings.HasPrefix(name, "node1")
		assert.Equal(t, content == first[name], kept, name)
	}
	issue("--nodes", "4", "--host", "10.0.0.4")
	issue() // renews all
	hosts := map[string]string{}
	ends := map[time.Time]bool{}
	for name, content := range read() {
		if block, _ := pem.Decode([]byte(content)); strings.HasPrefix(name, "node") && block.Type == "CERTIFICATE" {
			certificate, err := x509.ParseCertificate(block.Bytes)
			require.NoError(t, err)
			hosts[name] = fmt.Sprint(certificate.DNSNames, certificate.IPAddresses)
			ends[certificate.NotAfter.Truncate(time.Hour)] = true
		}
	}
	usual := "[localhost] [127.0.0.1 ::1]"
	want := map[string]string{
		"node1.crt": "[db.example.org localhost] [127.0.0.1 ::1]",
		"node2.crt": "[db.example.org localhost] [127.0.0.1 ::1]",
		"nodes.crt": "[db.example.org localhost] [10.0.0.4 127.0.0.1 ::1]",
		"node3.crt": usual,
		"node4.crt": "[localhost] [10.0.0.4 127.0.0.1 ::1]",
	}
	assert.True(t, maps.Equal(hosts, want), "renewed certificates have the hosts %v, want %v", hosts, want)
	assert.Equal(t, len(hosts), len(ends), "each certificate must have a different expiry time")
	require.NoError(t, os.Remove(filepath.Join(dir, "ca.key")))
	got := raftkv(t.Context(), "", "certs", dir)
	require.EqualValues(t, exitFailure, got.code, "without the CA's key: %+v", got)
	require.Equal(t, first["ca.crt"], read()["ca.crt"], "without the CA's key: %+v", got)
}

// The node's log, its status and the client all warn about certificates that expire soon.
func TestCertificatesExpiringSoon(t *testing.T) {
	ca, err := auth.OpenCA(t.TempDir())
	require.NoError(t, err)
	f, err := ca.Issue(auth.Identity{NodeID: 1, Name: "node1"}, nil, 10*24*time.Hour+time.Hour)
	require.NoError(t, err)
	node := startServe(t, "--tls-cert", f.Cert, "--tls-key", f.Key, "--tls-ca", f.CA)
	got := raftkv(t.Context(), "", "cluster", "status", "--endpoints", node.ready.Addr, "--tls-cert", f.Cert, "--tls-key",
		f.Key, "--tls-ca", f.CA)
	want := "the certificate expires in 10 days: renew it"
	require.Contains(t, got.stdout, want, "%+v", got)
	require.NotContains(t, got.stdout, "the CA ends", "%+v", got)
}

// Commands explain the failure when only one side uses TLS or a certificate is missing.
func TestTLSErrors(t *testing.T) {
	dir := t.TempDir()
	got := raftkv(t.Context(), "", "certs", dir, "--nodes", "1")
	require.EqualValues(t, exitOK, got.code, got.stderr)
	file := func(name string) string { return filepath.Join(dir, name) }
	secure := startServe(t, "--tls-cert", file("node1.crt"), "--tls-key", file("node1.key"), "--tls-ca",
		file("ca.crt")).ready.Addr
	plain := startServe(t).ready.Addr
	as := func(name string) []string { return []string{file(name + ".crt"), file(name + ".key"), file("ca.crt")} }
	for _, test := range []struct {
		name, command, endpoint string
		files                   []string // certificate, key and CA
		code                    int
		want                    string
	}{
		{
			"plaintext to TLS", "put k v", secure,
			[]string{"", "", ""},
			exitFailure,
			"if it uses TLS, set --tls-cert, --tls-key and --tls-ca",
		},
		{"TLS to plaintext", "put k v", plain, as("client"), exitFailure, "the node does not use TLS"},
		{
			"no certificate", "put k v", secure,
			[]string{"", "", file("ca.crt")},
			exitFailure,
			"the node requires a client certificate",
		},
		{"no CA", "put k v", secure, []string{file("client.crt"), file("client.key"), ""}, exitUsage, "tls-ca must be set"},
		{
			"no key", "put k v", secure,
			[]string{file("client.crt"), "", file("ca.crt")},
			exitUsage,
			"tls-cert and tls-key must be set together",
		},
		{
			"client", "cluster init", secure, as("client"), exitFailure,
			`client "client" may not call /raftlab.cluster.v1.Cluster/Init: it requires an administrator certificate ` +
				`(raftlab:admin)`,
		},
		{"administrator", "cluster init", secure, as("admin"), exitOK, ""},
		{"client writes", "put k v", secure, as("client"), exitOK, ""},
	} {
		for i, name := range []string{"RAFTKV_TLS_CERT", "RAFTKV_TLS_KEY", "RAFTKV_TLS_CA"} {
			t.Setenv(name, test.files[i])
		}
		got := raftkv(t.Context(), "", append(strings.Fields(test.command), "--endpoints", test.endpoint)...)
		require.Equal(t, test.code, got.code, "%s: %+v", test.name, got)
		require.Contains(t, got.stderr, test.want, "%s: %+v", test.name, got)
	}
}
