package dial

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// SameEndpoint reports whether two host:port addresses refer to the same port on the same host. If
// the host names differ, it resolves them and looks for a common IP address. It returns false if
// that fails.
func SameEndpoint(ctx context.Context, a, b string) bool {
	if a == b {
		return true
	}
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB {
		return false
	}

	// A failed lookup returns no addresses.
	ipsA, _ := net.DefaultResolver.LookupHost(ctx, hostA)
	ipsB, _ := net.DefaultResolver.LookupHost(ctx, hostB)
	return slices.ContainsFunc(ipsA, func(ip string) bool { return slices.Contains(ipsB, ip) })
}

// Addresses resolves the host of a host:port endpoint. If it has several IP addresses, Addresses
// returns each with the port, sorted. Otherwise, even if the lookup fails, it returns the endpoint.
func Addresses(ctx context.Context, endpoint string) []string {
	host, port, _ := net.SplitHostPort(endpoint) // the lookup fails for the empty host
	ips, _ := net.DefaultResolver.LookupHost(ctx, host)
	var addresses []string
	for _, ip := range ips {
		if address, err := netip.ParseAddrPort(net.JoinHostPort(ip, port)); err == nil {
			addresses = append(addresses, address.String())
		}
	}
	slices.Sort(addresses)
	if addresses = slices.Compact(addresses); len(addresses) < 2 {
		return []string{endpoint}
	}
	return addresses
}
