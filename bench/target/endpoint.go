package target

import "strings"

// SplitEndpoint splits an endpoint of the form scheme://host:port into the scheme and host:port,
// dropping a trailing slash. For a plain host:port, the scheme is empty. It does not validate the
// endpoint.
func SplitEndpoint(endpoint string) (scheme, address string) {
	scheme, address, isURL := strings.Cut(endpoint, "://")
	if !isURL {
		return "", endpoint
	}
	return scheme, strings.TrimSuffix(address, "/")
}
