package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

func newNKey(t *testing.T, create func() (nkeys.KeyPair, error)) (pair nkeys.KeyPair, public string, seed []byte) {
	t.Helper()
	pair, err := create()
	require.NoError(t, err)
	public, err = pair.PublicKey()
	require.NoError(t, err)
	seed, err = pair.Seed()
	require.NoError(t, err)
	return pair, public, seed
}

// operatorMode returns a server configuration for JWT authentication, and the contents of a user's
// credentials file.
func operatorMode(t *testing.T) (config, creds string) {
	t.Helper()
	sign := func(claims jwt.Claims, by nkeys.KeyPair) string {
		token, err := claims.Encode(by)
		require.NoError(t, err)
		return token
	}
	operator, operatorID, _ := newNKey(t, nkeys.CreateOperator)
	account, accountID, _ := newNKey(t, nkeys.CreateAccount)
	_, systemID, _ := newNKey(t, nkeys.CreateAccount)
	_, userID, userSeed := newNKey(t, nkeys.CreateUser)
	limits := jwt.NewAccountClaims(accountID)
	limits.Limits.DiskStorage = 1 << 20
	content, err := jwt.FormatUserConfig(sign(jwt.NewUserClaims(userID), account), userSeed)
	require.NoError(t, err)
	config = fmt.Sprintf("operator: %q\nsystem_account: %q\nresolver: MEMORY\nresolver_preload { %s: %q, %s: %q }",
		sign(jwt.NewOperatorClaims(operatorID), operator), systemID,
		accountID, sign(limits, operator), systemID, sign(jwt.NewAccountClaims(systemID), operator))
	return config, string(content)
}

func TestNATSCredentials(t *testing.T) {
	_, publicKey, seed := newNKey(t, nkeys.CreateUser)
	seedFile := writeFile(t, string(seed))
	operatorConfig, creds := operatorMode(t)
	credsFile := writeFile(t, creds)
	secretFile := writeFile(t, secret+"\n")
	server, client := issueCertificates(t)
	tokenConfig := fmt.Sprintf("authorization { token: %q }", secret)
	for _, c := range []struct {
		name, config string
		settings     []string
		variables    map[string]string
		advice       string
	}{
		{
			name:      "password",
			config:    fmt.Sprintf("authorization { user: alice, password: %q }", secret),
			settings:  []string{"user=alice", "password-file=" + secretFile},
			variables: map[string]string{"NATS_USER": "alice", "NATS_PASSWORD": secret},
			advice:    "NATS_PASSWORD",
		},
		{
			name:      "token",
			config:    tokenConfig,
			settings:  []string{"token-file=" + secretFile},
			variables: map[string]string{"NATS_TOKEN": secret},
			advice:    "NATS_TOKEN",
		},
		{
			name:      "token as user",
			config:    tokenConfig,
			settings:  []string{"token-file=" + secretFile},
			variables: map[string]string{"NATS_USER": secret},
			advice:    "NATS_TOKEN",
		},
		{
			name:      "nkey",
			config:    fmt.Sprintf("authorization { users: [{nkey: %q}] }", publicKey),
			settings:  []string{"nkey=" + seedFile},
			variables: map[string]string{"NATS_NKEY": seedFile},
			advice:    "NATS_NKEY",
		},
		{
			name:      "creds",
			config:    operatorConfig,
			settings:  []string{"creds=" + credsFile},
			variables: map[string]string{"NATS_CREDS": credsFile},
			advice:    "NATS_CREDS",
		},
		{
			name: "TLS",
			config: fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true }",
				server.Cert, server.Key, server.CA),
			settings:  []string{"tlsca=" + client.CA, "tlscert=" + client.Cert, "tlskey=" + client.Key},
			variables: map[string]string{"NATS_CA": client.CA, "NATS_CERT": client.Cert, "NATS_KEY": client.Key},
			advice:    "--tls-ca",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			address := startNATS(t, c.config)
			withFiles := externalConnection(newSettings[natsSettings](t, c.settings...), address)
			createBucket(t, withFiles, jetstream.KeyValueConfig{})
			mustConnect(t, nats{}, withFiles)

			plain := externalConnection(newSettings[natsSettings](t), "nats://"+address)
			assertRejected(t, nats{}, plain, c.advice)
			for name, value := range c.variables {
				t.Setenv(name, value)
			}
			mustConnect(t, nats{}, plain)
			if c.name == "password" || c.name == "token as user" {
				assertSecretNotLeaked(t, true, "--set=target=nats", "--endpoints", address)
				assertSecretNotLeaked(t, false, "--set=target=nats", "--endpoints", secret+"@"+address)
			}
		})
	}
}

func TestNATSPermissions(t *testing.T) {
	address := startNATS(t, fmt.Sprintf(
		`authorization { users: [{user: alice, password: %q, permissions: {publish: "$JS.API.>"}}] }`, secret))
	settings := newSettings[natsSettings](t, "user=alice", "password-file="+writeFile(t, secret))
	connection := externalConnection(settings, address)
	createBucket(t, connection, jetstream.KeyValueConfig{})
	assertRejected(t, nats{}, connection, "must be permitted to publish to $KV.bench.>")
}

func TestNATSEndpoints(t *testing.T) {
	defaults := newSettings[natsSettings](t)
	servers, err := startSystem(t, nats{}, target.Cluster{Nodes: 3, Settings: defaults}, defaults)
	require.NoError(t, err)
	leader, err := servers.Leader(t.Context())
	require.NoError(t, err)
	follower := leader % 3 // an index into servers.Endpoints

	t.Run("the leader is preferred, and a dead endpoint is skipped", func(t *testing.T) {
		dead := cluster.FreeAddress()
		connection := externalConnection(defaults, dead, servers.Endpoints[follower], servers.Endpoints[leader-1])
		connection.Conns = 3
		client := mustConnect(t, nats{}, connection).(*natsClient)
		assert.Empty(t, joinedNotes(client))
		require.Len(t, client.buckets, 3)
		for _, b := range client.buckets {
			assert.Equal(t, servers.Endpoints[leader-1], b.conn.ConnectedAddr())
		}
	})
	t.Run("only direct gets bypass the leader", func(t *testing.T) {
		client := mustConnect(t, nats{}, externalConnection(defaults, servers.Endpoints[leader-1])).(*natsClient)
		direct, err := client.buckets[0].conn.SubscribeSync("$JS.API.DIRECT.GET.>")
		require.NoError(t, err)
		directGets := func() int {
			require.NoError(t, client.buckets[0].conn.Flush())
			pending, _, err := direct.Pending()
			require.NoError(t, err)
			return pending
		}
		_, _, err = client.Get(t.Context(), []byte("key"))
		require.NoError(t, err)
		assert.Zero(t, directGets())
		_, _, err = client.GetStale(t.Context(), []byte("key"))
		require.NoError(t, err)
		assert.Equal(t, 1, directGets())
	})
	t.Run("a follower serves, and the client knows no other server", func(t *testing.T) {
		address := servers.Endpoints[follower]
		client := mustConnect(t, nats{}, externalConnection(defaults, address)).(*natsClient)
		assert.Contains(t, joinedNotes(client), address+" is not the leader")
		assert.Equal(t, []string{"nats://" + address}, client.buckets[0].conn.Servers())
	})
}

// nats-server 2.9 omits the cluster information of a stream that is not replicated.
func TestNATSWithoutClusterInfo(t *testing.T) {
	address := cluster.FreeAddress()
	host, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	startServer(t, address, "nats-server", "-a", host, "-p", port)
	old, err := natsgo.Connect(address)
	require.NoError(t, err)
	defer old.Close()
	config := jetstream.StreamConfig{Name: bucketStream, MaxMsgsPerSubject: 1}
	info, err := json.Marshal(jetstream.StreamInfo{Config: config})
	require.NoError(t, err)
	_, err = old.Subscribe("$JS.API.STREAM.INFO."+bucketStream, func(m *natsgo.Msg) { assert.NoError(t, m.Respond(info)) })
	require.NoError(t, err)
	require.NoError(t, old.Flush())

	connection := externalConnection(newSettings[natsSettings](t), address)
	var client target.Client
	eventually(t, func(ctx context.Context) (err error) {
		client, err = nats{}.connect(ctx, connection)
		return err
	})
	assert.Empty(t, joinedNotes(client))
	require.NoError(t, client.Close())
	directGet := externalConnection(newSettings[natsSettings](t, "direct-get=true"), address)
	assertRejected(t, nats{}, directGet, "--allow-direct")
}

func TestNATSDeletesOnlyItsKeys(t *testing.T) {
	connection := externalConnection(newSettings[natsSettings](t), startNATS(t, ""))
	createBucket(t, connection, jetstream.KeyValueConfig{})
	client := mustConnect(t, nats{}, connection).(*natsClient)
	trial := load.Config{KeyPrefix: "run-1-"}
	keys := []string{
		string(trial.AppendKey(nil, 0)),
		string(trial.AppendKey(nil, load.KeyGroupSize-1)),
		string(trial.AppendKey(nil, load.KeyGroupSize)),
		string(load.Config{KeyPrefix: "run-10-"}.AppendKey(nil, 0)),
		string(load.Config{KeyPrefix: "other-1-"}.AppendKey(nil, 0)),
	}
	for _, key := range keys {
		mustPut(t, client, key, "value")
	}
	left := func() []string {
		return slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
			_, found := mustGet(t, client, key)
			return !found
		})
	}
	trial.Keys = 2 * load.KeyGroupSize
	for firstGroup := range trial.KeyGroups() {
		require.NoError(t, client.DeletePrefix(t.Context(), firstGroup))
		break
	}
	assert.Equal(t, keys[2:], left())
	require.NoError(t, client.DeletePrefix(t.Context(), []byte(trial.KeyPrefix)))
	assert.Equal(t, keys[3:], left())
	require.NoError(t, client.DeletePrefix(t.Context(), []byte("run-")))
	assert.Equal(t, keys[4:], left())
	info, err := client.buckets[0].conn.bucketInfo(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, 2, info.State.Msgs, "the purge must leave no delete markers")
}

func TestNATSLimits(t *testing.T) {
	monitor := cluster.FreeAddress()
	_, monitorPort, err := net.SplitHostPort(monitor)
	require.NoError(t, err)
	unmonitored := externalConnection(newSettings[natsSettings](t, "monitor-port="+monitorPort), startNATS(t, ""))
	createBucket(t, unmonitored, jetstream.KeyValueConfig{})
	assertRejected(t, nats{}, unmonitored, "must be the servers' http_port")

	const account = "accounts { A { jetstream { max_file: 2MiB }, users: [{user: a, password: a}] } }\nno_auth_user: a"
	for _, c := range []struct {
		name, config string
		bucket       jetstream.KeyValueConfig
		settings     []string
		quota        int64
		advice       string
	}{
		{name: "bucket", bucket: jetstream.KeyValueConfig{MaxBytes: 1 << 20}, quota: 1 << 20, advice: "the bucket is full"},
		{name: "account", config: account, quota: 2 << 20, advice: "the account's storage is full"},
		{
			name:     "server",
			config:   "http: " + monitor,
			settings: []string{"monitor-port=" + monitorPort},
			quota:    64 << 20,
			advice:   "max_file_store",
		},
		{name: "value", bucket: jetstream.KeyValueConfig{MaxValueSize: 1000}, advice: "maximum value size"},
		{name: "payload", config: "max_payload: 64KiB", advice: "exceeds max_payload=64KiB"},
	} {
		t.Run(c.name, func(t *testing.T) {
			connection := externalConnection(newSettings[natsSettings](t, c.settings...), startNATS(t, c.config))
			createBucket(t, connection, c.bucket)
			client := mustConnect(t, nats{}, connection)
			space, err := client.(target.SpaceReporter).Space(t.Context())
			require.NoError(t, err)
			assert.Equal(t, c.quota, space.Quota)
			assert.Positive(t, space.Used)
			assert.True(t, space.OverwritesInPlace)

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			for i := 0; !load.IsPermanent(err) && i < 200; i++ {
				err = client.Put(ctx, fmt.Append(nil, i), make([]byte, 512<<10))
			}
			assertPermanent(t, err, c.advice)
		})
	}
}
