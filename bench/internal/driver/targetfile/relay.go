package targetfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"raftlab/bench/target"
)

// A node advertises ${relay.NAME} in place of ${port.NAME}, and ${relay} in place of ${port}. If
// the run needs no relay, the two are the same.
//
// Some servers advertise only a host, and expect their ports to be the same there. If a file uses
// ${relay.host}, every ${port.NAME} therefore gets a relay with its own number, at another address.
const (
	relayHostPlaceholder = "relay.host"
	relayHost            = "127.0.0.2"
)

func isRelay(name string) bool { return name == "relay" || strings.HasPrefix(name, relayPrefix) }

// portBehind returns the placeholder of the port to which a relay forwards.
func portBehind(relay string) string { return "port" + strings.TrimPrefix(relay, "relay") }

// startRelays starts the relays that the given placeholders refer to, and sets their values.
func (n *node) startRelays(placeholders []string) error {
	if slices.Contains(placeholders, relayHostPlaceholder) {
		return n.startRelaysAtHost()
	}
	for _, name := range placeholders {
		if !isRelay(name) || n.relays[name] != "" {
			continue
		}
		addr, err := n.Advertise(n.id, loopback+n.ports[portBehind(name)])
		if err != nil {
			return err
		}
		n.relays[name] = strings.TrimPrefix(addr, loopback)
	}
	return nil
}

func (n *node) startRelaysAtHost() error {
	if n.Relay == nil {
		n.relays[relayHostPlaceholder] = strings.TrimSuffix(loopback, ":")
		return nil
	}
	n.relays[relayHostPlaceholder] = relayHost
	for name, port := range n.ports {
		if name == "port" { // it is for the clients
			continue
		}
		err := n.Relay(n.id, relayHost+":"+port, loopback+port)
		if errors.Is(err, syscall.EADDRNOTAVAIL) {
			return target.Permanent(fmt.Errorf("${%s} requires the loopback address %s, which this machine lacks; "+
				"on macOS, add it with `sudo ifconfig lo0 alias %[2]s`", relayHostPlaceholder, relayHost))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRelay returns an error if a placeholder for which isRelay holds has nothing to forward to.
// used lists all placeholders of the file.
func checkRelay(name string, used []string) error {
	isNamedPort := func(name string) bool { return strings.HasPrefix(name, portPrefix) }
	switch port := portBehind(name); {
	case name == relayHostPlaceholder && !slices.ContainsFunc(used, isNamedPort):
		return fmt.Errorf("${%s} has no effect without a ${port.NAME} for the peers", name)
	case name == relayHostPlaceholder:
		return nil
	case slices.Contains(used, relayHostPlaceholder):
		return fmt.Errorf("${%s} cannot be combined with ${%s}, whose relays keep the number of ${%s}",
			name, relayHostPlaceholder, port)
	case !slices.Contains(used, port):
		return fmt.Errorf("${%s} forwards to ${%s}, on which the node must listen, but start never uses that", name, port)
	}
	return nil
}
