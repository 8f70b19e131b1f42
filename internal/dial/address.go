package dial

import (
	"context"
	"net"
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
