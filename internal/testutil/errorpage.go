package testutil

import (
	"fmt"
	"net/http"
	"testing"
)

// ErrorPageProxy starts a stand-in for a plaintext proxy that responds to every gRPC call or HTTP
// request with the given HTTP status and an HTML page, as nginx does. It returns its address.
func ErrorPageProxy(t testing.TB, code int) string {
	t.Helper()
	server := &http.Server{Protocols: new(http.Protocols)} //nolint:gosec // only the test connects to it
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { WriteErrorPage(w, code) })
	listener := Listen(t)
	go server.Serve(listener) //nolint:errcheck // ends with Close
	t.Cleanup(func() { _ = server.Close() })
	return listener.Addr().String()
}

// WriteErrorPage responds with the given HTTP status and an HTML page of several lines.
func WriteErrorPage(w http.ResponseWriter, code int) {
	w.Header().Set("Content-Type", "text/html")
	w.WriteHeader(code)
	_, _ = fmt.Fprintf(w, "<html>\r\n<body bgcolor=\"white\">\r\n<h1>%d</h1>\r\n</body>\r\n</html>\r\n", code)
}
