package node

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// describeSelf returns this node's entry for the membership. The ports must already be bound.
func describeSelf(cfg Config, ls listeners, incarnation uint64) (*kvv1.Member, error) {
	address, err := advertisedAddress("addr", cfg.Addr, "advertise", cfg.Advertise, ls.client)
	if err != nil {
		return nil, err
	}
	peerAddress, err := advertisedAddress("peer-addr", cfg.PeerAddr, "advertise-peer", cfg.AdvertisePeer, ls.peer)
	if err != nil {
		return nil, err
	}
	return &kvv1.Member{Id: cfg.ID, Incarnation: incarnation, Address: address, PeerAddress: peerAddress}, nil
}

// advertisedAddress returns the address at which other nodes should reach a port: advertiseAddr if
// it is set, and otherwise the address of the listener. A host name in listenAddr is kept, because
// the IP address behind it may change. The setting names are used in errors.
func advertisedAddress(
	listenSetting, listenAddr, advertiseSetting, advertiseAddr string, l net.Listener,
) (string, error) {
	if advertiseAddr != "" {
		host, port, err := net.SplitHostPort(advertiseAddr)
		return canonicalAddress(host, port), err // drops unnecessary brackets
	}
	bound, isTCP := l.Addr().(*net.TCPAddr)
	if isTCP && bound.IP.IsUnspecified() {
		return "", setting.Errorf(advertiseSetting, "",
			"must be set: %s=%s listens on all interfaces, so it is not an address that others can connect to",
			listenSetting, listenAddr)
	}
	if host, _, err := net.SplitHostPort(listenAddr); err == nil && isTCP && isHostName(host) {
		return canonicalAddress(host, strconv.Itoa(bound.Port)), nil
	}
	return l.Addr().String(), nil
}

// isHostName reports whether host is a name rather than an IP address.
func isHostName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != ""
}

// canonicalAddress joins host and port in a form that nodes can compare as strings.
func canonicalAddress(host, port string) string {
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.String()
	}
	return net.JoinHostPort(strings.ToLower(host), port)
}

// withHostName returns a copy of member that uses the host name in address instead of the IP
// address that the member advertises, because the name stays valid when the IP address changes. It
// returns member itself if address has no host name or a different port, or if the member
// advertises a name.
func withHostName(member *kvv1.Member, address string) *kvv1.Member {
	name, port, _ := net.SplitHostPort(address)
	advertisedHost, advertisedPort, _ := net.SplitHostPort(member.GetAddress())
	if port != advertisedPort || !isHostName(name) || isHostName(advertisedHost) {
		return member
	}
	member = proto.CloneOf(member)
	member.Address = address
	if peerHost, peerPort, _ := net.SplitHostPort(member.GetPeerAddress()); peerHost == advertisedHost {
		member.PeerAddress = net.JoinHostPort(name, peerPort)
	}
	return member
}

// initialMembers returns the addresses in the join setting: expanded, canonical, sorted and without
// duplicates.
func (c Config) initialMembers() []string {
	var addresses []string
	for pattern := range strings.SplitSeq(c.Join, ",") {
		for _, address := range expandRange(strings.TrimSpace(pattern)) {
			if host, port, err := net.SplitHostPort(address); err == nil {
				addresses = append(addresses, canonicalAddress(host, port))
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// expandRange returns the addresses that a pattern such as node-{1..3}:21001 stands for. A pattern
// without a valid range is returned unchanged.
func expandRange(pattern string) []string {
	prefix, rest, _ := strings.Cut(pattern, "{")
	bounds, suffix, _ := strings.Cut(rest, "}")
	var first, last int
	if n, _ := fmt.Sscanf(bounds, "%d..%d", &first, &last); n < 2 || last < first || last-first > 100 {
		return []string{pattern}
	}
	var addresses []string
	for i := first; i <= last; i++ {
		addresses = append(addresses, fmt.Sprint(prefix, i, suffix))
	}
	return addresses
}
