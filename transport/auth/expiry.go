package auth

import (
	"context"
	"fmt"
	"math"
	"time"
)

const (
	day = 24 * time.Hour
	// expiryWarningPeriod is how long before a certificate expires the warnings begin.
	expiryWarningPeriod = 30 * day
)

// Expiry holds the time that remains until a certificate and its CA expire. A duration is zero once
// the certificate has expired.
type Expiry struct {
	// Certificate is the time until the certificate expires, or the maximum duration if there is
	// only a CA.
	Certificate time.Duration `gauge:"certificate_expires_in_nanos" usage:"time until the node's certificate expires"`
	// CA is the time until the CA that signed the certificate expires.
	CA time.Duration `gauge:"ca_expires_in_nanos" usage:"time until the CA that signed the node's certificate expires"`
}

// Expiry returns how much longer the certificate and its CA are valid.
func (c *Certificate) Expiry() Expiry {
	keys := c.current()
	expiry := Expiry{Certificate: math.MaxInt64, CA: max(0, time.Until(keys.caExpiry))}
	if keys.certificate.Leaf != nil {
		expiry.Certificate = max(0, time.Until(keys.expiry()))
	}
	return expiry
}

// Warnings returns a message with advice for each of the two certificates that has expired or will
// expire within 30 days.
func (e Expiry) Warnings() []string {
	var warnings []string
	if e.Certificate < expiryWarningPeriod {
		warnings = append(warnings,
			"the certificate "+formatExpiry(e.Certificate)+": renew it, for example with raftkv certs")
	}
	if e.CA < expiryWarningPeriod {
		warnings = append(warnings, "the CA "+formatExpiry(e.CA)+": replace it with a new one")
	}
	return warnings
}

func formatExpiry(remaining time.Duration) string {
	switch {
	case remaining == 0:
		return "has expired"
	case remaining < 2*day:
		return "expires in " + remaining.Round(time.Second).String()
	}
	return fmt.Sprintf("expires in %d days", int(remaining/day))
}

// WatchExpiry logs the [Expiry.Warnings] immediately and then once a day. It blocks until ctx is
// canceled.
func (c *Certificate) WatchExpiry(ctx context.Context) {
	for {
		for _, warning := range c.Expiry().Warnings() {
			c.log.Warn("certificate expires soon", "warning", warning, "tls_cert", c.files.Cert, "tls_ca", c.files.CA)
		}
		select {
		case <-time.After(day):
		case <-ctx.Done():
			return
		}
	}
}
