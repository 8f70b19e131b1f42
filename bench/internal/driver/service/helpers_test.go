package service

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
	"raftlab/kv/setting"
	"raftlab/transport/auth"
)

const testPassword = `correct"horse&battery`

func TestMain(m *testing.M) {
	// The compressors that the fake servers use keep their workers. The decoders have none.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/valyala/fasthttp/stackless.funcWorker"))
}

func parse(source string) (*Service, error) {
	var d Description
	if err := yaml.Unmarshal([]byte(source), &d); err != nil {
		return nil, err
	}
	return New(&d, Options{Name: "test", Password: os.Getenv("TEST_PASSWORD")})
}

// fixture is a service together with the endpoints and the settings to call it with.
type fixture struct {
	*Service

	t          *testing.T
	connection target.Connection
}

func newFixture(t *testing.T, source string, endpoints ...string) *fixture {
	t.Helper()
	s, err := parse(source)
	require.NoError(t, err)
	settings := reflect.New(reflect.StructOf(s.SettingFields())).Interface()
	setting.SetDefaults(settings)
	return &fixture{
		Service:    s,
		t:          t,
		connection: target.Connection{Endpoints: endpoints, Settings: settings, External: true},
	}
}

// set applies assignments of the form name=value.
func (f *fixture) set(assignments ...string) *fixture {
	f.t.Helper()
	for _, assignment := range assignments {
		name, value, _ := strings.Cut(assignment, "=")
		field, ok := setting.Lookup(f.connection.Settings, name)
		require.True(f.t, ok, name)
		require.NoError(f.t, field.Set(value))
	}
	return f
}

func (f *fixture) runCheck() error { return f.Check(f.t.Context(), f.connection) }

func (f *fixture) client() *client {
	f.t.Helper()
	c, err := f.newClient(f.t.Context(), f.connection)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { assert.NoError(f.t, c.Close()) })
	return c
}

func assertPermanent(t *testing.T, err error, want string) {
	t.Helper()
	require.ErrorContains(t, err, want)
	assert.True(t, load.IsPermanent(err), "%v", err)
	assert.NotContains(t, err.Error(), "horse")
}

// memory is the data of a fake store.
type memory struct {
	mu     sync.Mutex
	values map[string]string
}

func (m *memory) put(key, value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.values == nil {
		m.values = map[string]string{}
	}
	m.values[key] = value
}

func (m *memory) get(key string) (string, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	value, ok := m.values[key]
	return value, ok
}

func (m *memory) delete(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.values, key)
}

// mutualTLS returns the configuration of a server that requires a client certificate, and the
// settings of a client that has one. The first of them is cacert.
func mutualTLS(t *testing.T) (server *tls.Config, clientSettings []string) {
	t.Helper()
	ca, err := auth.OpenCA(t.TempDir())
	require.NoError(t, err)
	serverFiles, err := ca.Issue(auth.Identity{NodeID: 1, Name: "server"}, []string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	client, err := ca.Issue(auth.Identity{Name: "client"}, nil, time.Hour)
	require.NoError(t, err)

	certificate, err := tls.LoadX509KeyPair(serverFiles.Cert, serverFiles.Key)
	require.NoError(t, err)
	pem, err := os.ReadFile(serverFiles.CA)
	require.NoError(t, err)
	server = &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{certificate},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    x509.NewCertPool(),
	}
	require.True(t, server.ClientCAs.AppendCertsFromPEM(pem))
	return server, []string{"cacert=" + client.CA, "cert=" + client.Cert, "key=" + client.Key}
}

// testTLS checks the TLS settings against a server from mutualTLS.
func testTLS(t *testing.T, source, scheme, address string, settings []string) {
	t.Helper()
	url := scheme + "://" + address
	require.NoError(t, newFixture(t, source, address).set(settings...).runCheck())
	require.NoError(t, newFixture(t, source, url).set(settings[1:]...).set("skip-verify=true").runCheck())
	assertPermanent(t, newFixture(t, source, url).set(settings[1:]...).runCheck(), "TLS failed: check --tls-ca")
	assertPermanent(t, newFixture(t, source, url).set(settings...).set("server-name=other").runCheck(), "other")
	require.Error(t, newFixture(t, source, url).set(settings[0]).runCheck(), "the server requires a certificate")
}
