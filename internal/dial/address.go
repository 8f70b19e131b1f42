package dial

import (
	"context"
	"net"
	"slices"
)

// SameEndpoint reports whether two addresses, each host:port, name the same port of the same machine. It resolves the
// hosts if they differ, and returns false if that fails.
func SameEndpoint(ctx context.Context, a, b string) bool {
	if a == b {
		return true
	}
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB {
		return false
	}
	ipsA, _ := net.DefaultResolver.LookupHost(ctx, hostA) // none after an error
	ipsB, _ := net.DefaultResolver.LookupHost(ctx, hostB)
	return slices.ContainsFunc(ipsA, func(ip string) bool { return slices.Contains(ipsB, ip) })
}
