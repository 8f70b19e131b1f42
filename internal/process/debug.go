package process

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
)

const (
	// MaxDebugRequestSize is far more bytes than any request to a debug port has.
	MaxDebugRequestSize = 1 << 20

	headerTimeout  = 5 * time.Second
	maxHeaderBytes = 16 << 10
)

// DebugServer adds pprof to mux, and serves both mux and lab on one port. RejectCrossOrigin explains
// known.
//
// The profiles are there only if the program imports net/http/pprof. This package doesn't, because that would add
// them to the default mux of every program that imports it.
func DebugServer(lab *grpc.Server, mux *http.ServeMux, known func(host string) bool) *http.Server {
	mux.HandleFunc("/debug/pprof/", serveProfile)
	mux.HandleFunc("/debug/pprof/mutex", withSamplingRate(func(n int) { runtime.SetMutexProfileFraction(n) }))
	mux.HandleFunc("/debug/pprof/block", withSamplingRate(runtime.SetBlockProfileRate))

	pages := RejectCrossOrigin(known, http.MaxBytesHandler(mux, MaxDebugRequestSize))
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Protocols:         &protocols,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    maxHeaderBytes,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
				lab.ServeHTTP(w, r)
				return
			}
			pages.ServeHTTP(w, r)
		}),
	}
}

// serveProfile passes a request to the handlers that net/http/pprof has registered, and to no others.
func serveProfile(w http.ResponseWriter, r *http.Request) {
	asGet := *r // they are registered for GET only, but pprof posts to /debug/pprof/symbol
	asGet.Method = http.MethodGet
	handler, pattern := http.DefaultServeMux.Handler(&asGet)
	if !strings.Contains(pattern, "/debug/pprof/") {
		http.Error(w, "this program serves no profiles: it must import net/http/pprof", http.StatusNotFound)
		return
	}
	handler.ServeHTTP(w, r)
}

// withSamplingRate serves a profile for which the runtime must first be told a sampling rate. The
// query "rate" sets it; 0 stops sampling.
func withSamplingRate(setRate func(int)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if text := r.FormValue("rate"); text != "" {
			rate, err := strconv.Atoi(text)
			if err != nil || rate < 0 {
				http.Error(w, "rate "+strconv.Quote(text)+" is not a whole number of 0 or more", http.StatusBadRequest)
				return
			}
			setRate(rate)
		}
		serveProfile(w, r)
	}
}

// RejectCrossOrigin protects a port from web pages of others, which can send requests from a user's
// browser. A page can even point its own host name at this port, and then read the answers (DNS
// rebinding). So requests have to name an IP address, localhost, or a host name that is known. On a port that
// is reached by address only, known is nil.
func RejectCrossOrigin(known func(host string) bool, next http.Handler) http.Handler {
	next = http.NewCrossOriginProtection().Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := strings.ToLower((&url.URL{Host: r.Host}).Hostname())
		_, notIP := netip.ParseAddr(host)
		names := "localhost"
		if known != nil {
			names = "a name in --http-addr or --advertise"
		}
		switch {
		case notIP != nil && host != "" && host != "localhost" && (known == nil || !known(host)):
			http.Error(w, fmt.Sprintf("host %q is unknown here: use an IP address, or %s", host, names), http.StatusForbidden)
		case r.Header.Get("Sec-Fetch-Site") == "cross-site" && r.Header.Get("Sec-Fetch-Dest") != "document":
			http.Error(w, "pages of other websites may only link here", http.StatusForbidden) // CrossOriginProtection allows GET
		default:
			w.Header().Set("X-Content-Type-Options", "nosniff") // no page may run a value as a script
			next.ServeHTTP(w, r)
		}
	})
}
