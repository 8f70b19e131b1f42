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
	// MaxDebugRequestSize limits requests to a debug port, in bytes. Legitimate requests are far
	// smaller.
	MaxDebugRequestSize = 1 << 20

	headerTimeout  = 5 * time.Second
	maxHeaderBytes = 16 << 10
)

// DebugServer adds the pprof handlers to mux, and returns a server that serves both mux and the
// gRPC server lab on one port. See [RejectCrossOrigin] for the meaning of known.
//
// Profiles are available only if the program imports net/http/pprof. This package doesn't import
// it, because that would add the handlers to the default mux of every importing program.
func DebugServer(lab *grpc.Server, mux *http.ServeMux, known func(host string) bool) *http.Server {
	mux.HandleFunc("/debug/pprof/", serveProfile)
	mux.HandleFunc("/debug/pprof/profile", exclusive("cpu"))
	mux.HandleFunc("/debug/pprof/trace", exclusive("trace"))
	mux.HandleFunc("/debug/pprof/mutex", withSamplingRate("mutex", func(n int) { runtime.SetMutexProfileFraction(n) }))
	mux.HandleFunc("/debug/pprof/block", withSamplingRate("block", runtime.SetBlockProfileRate))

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

// exclusive serves a kind of profile of which a process can record only one at a time.
func exclusive(kind string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if Profiling() != kind {
			serveProfile(w, r)
			return
		}
		w.Header().Set("X-Go-Pprof", "1") // makes go tool pprof print the message
		http.Error(w, "this process runs with --profile "+kind+" and can record only one such profile at a time; "+
			"the file in --profile-dir is complete when it exits", http.StatusConflict)
	}
}

// withSamplingRate serves a profile that the runtime records only after a sampling rate has been
// set. The query parameter "rate" sets it; 0 stops sampling. The parameter is ignored while the
// process records this kind of profile from start to exit.
func withSamplingRate(kind string, setRate func(int)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if text := r.FormValue("rate"); text != "" {
			rate, err := strconv.Atoi(text)
			if err != nil || rate < 0 {
				http.Error(w, "rate "+strconv.Quote(text)+" is not a non-negative integer", http.StatusBadRequest)
				return
			}
			if Profiling() != kind {
				setRate(rate)
			}
		}
		serveProfile(w, r)
	}
}

// RejectCrossOrigin protects a port from requests that other websites send through the user's
// browser. With DNS rebinding, a page can even point its own host name at this port and read the
// responses. So the Host header must be an IP address, localhost, or a name for which known returns
// true. known is nil for a port that is only reached by its address. Other requests get 403
// Forbidden.
func RejectCrossOrigin(known func(host string) bool, next http.Handler) http.Handler {
	next = http.NewCrossOriginProtection().Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := strings.ToLower((&url.URL{Host: r.Host}).Hostname())
		_, parseErr := netip.ParseAddr(host)
		names := "localhost"
		if known != nil {
			names = "a name in --http-addr or --advertise"
		}
		isName := parseErr != nil && host != "" && host != "localhost"
		switch {
		case isName && (known == nil || !known(host)):
			http.Error(w, fmt.Sprintf("host %q is not allowed: use an IP address or %s", host, names), http.StatusForbidden)
		case r.Header.Get("Sec-Fetch-Site") == "cross-site" && r.Header.Get("Sec-Fetch-Dest") != "document":
			// CrossOriginProtection alone would allow GET.
			http.Error(w, "cross-site requests are not allowed, except for links", http.StatusForbidden)
		default:
			w.Header().Set("X-Content-Type-Options", "nosniff") // stop pages from running a value as a script
			next.ServeHTTP(w, r)
		}
	})
}
