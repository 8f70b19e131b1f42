package node

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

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

// bindPorts opens each enabled port for which the caller supplied no listener. It fails if a port
// would be exposed to other machines without the required protection.
func (n *Node) bindPorts() error {
	ports := []struct {
		setting, addr string
		listener      *net.Listener
		enabled       bool
	}{
		{setting: "addr", addr: n.cfg.Addr, listener: &n.clientListener, enabled: true},
		{setting: "peer-addr", addr: n.cfg.PeerAddr, listener: &n.peerListener, enabled: true},
		{setting: "debug-addr", addr: n.cfg.DebugAddr, listener: &n.debugListener, enabled: n.cfg.DebugAddr != ""},
		{setting: "http-addr", addr: n.cfg.HTTPAddr, listener: &n.httpListener, enabled: n.cfg.HTTPAddr != ""},
	}
	for _, port := range ports {
		if !port.enabled {
			continue
		}
		if *port.listener == nil {
			l, err := listener.ListenTCP(n.ctx, port.addr)
			if err != nil {
				return fmt.Errorf("%s=%s: %w", port.setting, port.addr, err)
			}
			*port.listener = l
		}
		if err := n.cfg.checkExposure(port.setting, port.addr, *port.listener); err != nil {
			return err
		}
	}
	return nil
}

// servePorts starts a goroutine that serves each enabled port.
func (n *Node) servePorts() {
	handshakeCPU := listener.NewCPULimiter()
	serve := func(name string, inner net.Listener, protocol listener.Protocol, fileReserve uint64,
		run func(net.Listener) error,
	) {
		if n.certificate != nil {
			protocol = listener.TLS
		}
		l := listener.New(inner, listener.Config{
			Protocol:     protocol,
			FileReserve:  fileReserve,
			MemoryLimit:  n.cfg.memoryLimit(),
			CPULimiter:   handshakeCPU,
			NewConnState: func(addr listener.Addr) io.Closer { return n.limiter.NewConn(addr) },
			Logger:       n.log,
		})
		n.wg.Go(func() {
			if err := run(l); err != nil {
				n.fail(fmt.Errorf("%s: %w", name, err))
			}
		})
	}

	serve("client port", n.clientListener, listener.GRPC, clientFileReserve, n.clientServer.Serve)
	serve("peer port", n.peerListener, listener.GRPC, peerFileReserve, n.peerServer.Serve)
	if n.debugServer != nil {
		serve("debug port", n.debugListener, listener.HTTPOrGRPC, peerFileReserve, func(l net.Listener) error {
			return n.serveHTTP(n.debugServer, l)
		})
	}
	if n.httpServer != nil {
		serve("HTTP port", n.httpListener, listener.HTTP, clientFileReserve, func(l net.Listener) error {
			return n.serveHTTP(n.httpServer, l)
		})
	}
}

// serveHTTP runs server on l. Like grpc.Server.Serve, it returns nil once the server is shut down.
func (n *Node) serveHTTP(server *http.Server, l net.Listener) error {
	server.ErrorLog = auth.HTTPErrorLog(n.log)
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

func (n *Node) closeListeners() {
	for _, l := range []net.Listener{n.clientListener, n.peerListener, n.debugListener, n.httpListener} {
		if l != nil {
			_ = l.Close() // its server may have closed it already
		}
	}
}

// listenAddress returns the address of l, or "" if l is nil.
func listenAddress(l net.Listener) string {
	if l == nil {
		return ""
	}
	return l.Addr().String()
}
