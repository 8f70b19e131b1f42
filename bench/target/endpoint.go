package target

import (
	"slices"
	"strconv"
	"strings"

	"raftlab/kv/setting"
)

// SplitEndpoint splits scheme://host:port into the scheme and host:port. The scheme is empty for a plain host:port.
func SplitEndpoint(endpoint string) (scheme, address string) {
	scheme, address, isURL := strings.Cut(endpoint, "://")
	if !isURL {
		return "", endpoint
	}
	return scheme, strings.TrimSuffix(address, "/")
}

// ValidateEndpoints checks that each endpoint is host:port, optionally after one of the system's Schemes. It rejects
// credentials in an endpoint without repeating them. Errors are *setting.Error.
func (s *System) ValidateEndpoints(endpoints []string) error {
	// A comma in a password splits it across two endpoints, so none is printed before all are known to be harmless.
	if strings.ContainsAny(strings.Join(endpoints, ","), "@?#") {
		return setting.Errorf("--endpoints", "", "must not contain a user, password, token or query, "+
			"since runs record their command line: give host:port%s", s.credentialsAdvice())
	}
	for _, endpoint := range endpoints {
		scheme, address := SplitEndpoint(endpoint)
		if address != endpoint && !slices.Contains(s.Schemes, scheme) {
			forms := []string{"host:port"}
			for _, known := range s.Schemes {
				forms = append(forms, known+"://host:port")
			}
			return setting.Errorf("endpoint", strconv.Quote(endpoint), "is not %s, which target %s takes",
				strings.Join(forms, " or "), s.Name)
		}
		if err := setting.CheckAddress("endpoint", address, 1); err != nil {
			return err
		}
	}
	return nil
}

func (s *System) credentialsAdvice() string {
	if s.CredentialsHint == "" {
		return ""
	}
	return ", and " + s.CredentialsHint
}
