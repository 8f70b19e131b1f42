package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"

	"raftlab/internal/rawconn"
	"raftlab/kv/internal/listener"
	"raftlab/transport/auth"
)

// The number of file descriptors that connections on a port must leave unused. Every port leaves
// some for the files in the data directory, and the ports for clients leave more, so that peers and
// the debug port can still connect.
const (
	clientFileReserve = 128
	peerFileReserve   = 32
)

// listeners holds the sockets of a node's ports.
type listeners struct {
	client, peer net.Listener
	debug, http  net.Listener // nil if the port is disabled
}

// bind opens each enabled port for which the caller supplied no listener. It fails if a port
// would be exposed to other machines without the required protection.
func (ls *listeners) bind(ctx context.Context, cfg Config) error {
	ports := []struct {
		setting, addr string
		listener      *net.Listener
		enabled       bool
	}{
		{setting: "addr", addr: cfg.Addr, listener: &ls.client, enabled: true},
		{setting: "peer-addr", addr: cfg.PeerAddr, listener: &ls.peer, enabled: true},
		{setting: "debug-addr", addr: cfg.DebugAddr, listener: &ls.debug, enabled: cfg.DebugAddr != ""},
		{setting: "http-addr", addr: cfg.HTTPAddr, listener: &ls.http, enabled: cfg.HTTPAddr != ""},
	}
	for _, port := range ports {
		if !port.enabled {
			continue
		}
		if *port.listener == nil {
			l, err := listener.ListenTCP(ctx, port.addr)
			if err != nil {
				return fmt.Errorf("%s=%s: %w", port.setting, port.addr, err)
			}
			*port.listener = l
		}
		if err := cfg.checkExposure(port.setting, port.addr, *port.listener); err != nil {
			return err
		}
	}
	return nil
}

func (ls *listeners) close() {
	for _, l := range []net.Listener{ls.client, ls.peer, ls.debug, ls.http} {
		if l != nil {
			_ = l.Close() // its server may have closed it already
		}
	}
}

// servePorts starts a goroutine that serves each enabled port.
func (n *Node) servePorts() {
	handshakeCPU := listener.NewCPULimiter()
	serve := func(name string, inner net.Listener, protocol listener.Protocol, fileReserve uint64,
		onAccept func(listener.Addr) io.Closer, run func(net.Listener) error,
	) {
		if n.certificate != nil {
			protocol = listener.TLS
		}
		l := listener.New(rawconn.Listener{Listener: inner}, listener.Config{
			Protocol:     protocol,
			FileReserve:  fileReserve,
			MemoryLimit:  n.cfg.memoryLimit(),
			CPULimiter:   handshakeCPU,
			NewConnState: onAccept,
			Logger:       n.log,
		})
		n.wg.Go(func() {
			if err := run(l); err != nil {
				n.fail(fmt.Errorf("%s: %w", name, err))
			}
		})
	}

	// The client port routes a connection once it knows who calls; see routeResponses. The debug port
	// only observes the node, so it bypasses the emulated interface.
	direct := func(addr listener.Addr) io.Closer { return n.limiter.NewConn(addr) }
	overNIC := func(addr listener.Addr) io.Closer {
		const synchronous = true // the node may stop right after its last write
		addr.WrapWrites(func(conn net.Conn) net.Conn { return n.links.OverNIC(conn, synchronous) })
		return direct(addr)
	}
	serve("client port", n.listeners.client, listener.GRPC, clientFileReserve, direct, n.clientServer.Serve)
	serve("peer port", n.listeners.peer, listener.GRPC, peerFileReserve, overNIC, n.peerServer.Serve)
	if n.debugServer != nil {
		serve("debug port", n.listeners.debug, listener.HTTPOrGRPC, peerFileReserve, direct, func(l net.Listener) error {
			return serveHTTP(n.debugServer, l, n.log)
		})
	}
	if n.httpServer != nil {
		serve("HTTP port", n.listeners.http, listener.HTTP, clientFileReserve, overNIC, func(l net.Listener) error {
			return serveHTTP(n.httpServer, l, n.log)
		})
	}
}

// serveHTTP runs server on l. Like grpc.Server.Serve, it returns nil once the server is shut down.
func serveHTTP(server *http.Server, l net.Listener, log *slog.Logger) error {
	server.ErrorLog = auth.HTTPErrorLog(log)
	var err error
	if server.TLSConfig != nil {
		err = server.ServeTLS(l, "", "")
	} else {
		err = server.Serve(l)
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// listenAddress returns the address of l, or "" if l is nil.
func listenAddress(l net.Listener) string {
	if l == nil {
		return ""
	}
	return l.Addr().String()
}
