package setting

import (
	"math"
	"net"
	"strconv"
	"strings"
)

// ValidateAddress checks that addr, the value of the named setting, has the form host:port with a
// port from minPort to 65535. Use a minPort of 0 for an address to listen on, and 1 for an address
// to dial. It does not resolve the host.
//
// The error is an [*Error]. It does not repeat an address that appears to contain credentials.
func ValidateAddress(name, addr string, minPort int) error {
	if strings.Contains(addr, "@") {
		return Errorf(name, "", "must be host:port, without a user, password or token")
	}
	_, portText, err := net.SplitHostPort(addr)
	if err != nil {
		return Errorf(name, strconv.Quote(addr), "is not host:port")
	}
	if strings.ContainsFunc(strings.TrimPrefix(portText, "-"), func(r rune) bool { return r < '0' || r > '9' }) {
		return Errorf(name, strconv.Quote(addr), "is not host:port, because %q is not a port number", portText)
	}
	if port, err := strconv.Atoi(portText); err != nil || port < minPort || port > math.MaxUint16 {
		return Errorf(name, strconv.Quote(addr), "has a port outside %d to %d", minPort, math.MaxUint16)
	}
	return nil
}

// ValidateLoopback is like [ValidateAddress] with a minPort of 0, but also requires the host to be
// "localhost" or a loopback IP address.
func ValidateLoopback(name, addr string) error {
	if err := ValidateAddress(name, addr, 0); err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(addr)
	if host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return Errorf(name, strconv.Quote(addr), "must be a loopback address, such as 127.0.0.1:0")
	}
	return nil
}
