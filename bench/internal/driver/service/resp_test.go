package service

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/internal/testutil"
)

const respCalls = "put: redis SET ${key} ${value}\nget: redis GET ${key}\ndelete: redis DEL ${key}\n"

// serveRESP serves a few of Redis's commands. login is the arguments that AUTH must have, if any.
func serveRESP(t *testing.T, listener net.Listener, login string) string {
	data := new(memory)
	bulk := func(key string) string {
		if value, ok := data.get(key); ok {
			return fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
		}
		return "$-1\r\n"
	}
	serve := func(conn net.Conn) {
		defer func() { _ = conn.Close() }()
		in := bufio.NewReader(conn)
		database := "" // a prefix of the keys
		for authenticated := login == ""; ; {
			command, err := readRESP(in, 0)
			if err != nil {
				return
			}
			var args []string
			for _, item := range command.items {
				args = append(args, string(item.data))
			}
			response := "+OK\r\n"
			switch name := args[0]; {
			case name == "AUTH":
				if authenticated = strings.Join(args[1:], " ") == login; !authenticated {
					response = "-WRONGPASS invalid username-password pair\r\n"
				}
			case !authenticated:
				response = "-NOAUTH Authentication required.\r\n"
			case name == "SELECT" && len(args[1]) > 1:
				response = "-ERR DB index is out of range\r\n"
			case name == "SELECT":
				database = args[1] + "/"
			case name == "SET":
				data.put(database+args[1], args[2])
			case name == "GET":
				response = bulk(database + args[1])
			case name == "MGET":
				response = "*2\r\n" + bulk(args[1]) + bulk(args[2])
			case name == "DEL":
				data.delete(args[1])
				response = ":1\r\n"
			case name == "EXEC":
				response = "*2\r\n-READONLY replica\r\n*1\r\n+OK\r\n"
			default:
				response = "-ERR unknown command '" + name + "'\r\n"
			}
			_, _ = io.WriteString(conn, response)
		}
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serve(conn)
		}
	}()
	t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().String()
}

func TestRESP(t *testing.T) {
	address := serveRESP(t, testutil.Listen(t), "")
	require.NoError(t, newFixture(t, respCalls, address).runCheck())
	const arrays = "put: redis SET ${key} ${value}\nget: redis MGET 'other key' ${key}\n"
	require.NoError(t, newFixture(t, arrays+"value-at: 1", address).runCheck())
	assertPermanent(t, newFixture(t, arrays, address).runCheck(), "set value-at to the path of the value")
	assertPermanent(t, newFixture(t, "put: redis PUT ${key} ${value}", address).runCheck(), "unknown command")
	assertPermanent(t, newFixture(t, respCalls, serveHTTP(t, respondWith(""))).runCheck(), "the response is not RESP")

	// An error within an array fails the call, and leaves the connection usable.
	c := newFixture(t, respCalls+"scan: redis EXEC ${key}", address).client()
	_, err := c.Scan(t.Context(), []byte("a"), []byte("b"), 1)
	require.ErrorContains(t, err, "READONLY")
	assert.False(t, load.IsPermanent(err))
	_, found, err := c.Get(t.Context(), []byte("missing"))
	require.NoError(t, err)
	assert.False(t, found)

	count, err := newFixture(t, respCalls+"scan: redis MGET ${key} ${end}", address).client().
		Scan(t.Context(), []byte("a"), []byte("b"), 1)
	require.NoError(t, err)
	assert.Equal(t, 2, count)
}

func TestRESPAuth(t *testing.T) {
	withUser := serveRESP(t, testutil.Listen(t), "me "+testPassword)
	assertPermanent(t, newFixture(t, respCalls, withUser).runCheck(), "password-file")
	t.Setenv("TEST_PASSWORD", testPassword)
	require.NoError(t, newFixture(t, respCalls, withUser).set("user=me").runCheck())
	assertPermanent(t, newFixture(t, respCalls, withUser).runCheck(), "WRONGPASS")
	require.NoError(t, newFixture(t, respCalls, serveRESP(t, testutil.Listen(t), testPassword)).runCheck())
}

func TestRESPOverTLS(t *testing.T) {
	config, settings := mutualTLS(t)
	testTLS(t, respCalls, "rediss", serveRESP(t, tls.NewListener(testutil.Listen(t), config), ""), settings)
}
