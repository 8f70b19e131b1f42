package auth

import (
	"context"
	"fmt"
	"math"
	"time"
)

// endsSoon is the time left at which warnings begin.
const endsSoon = 30 * 24 * time.Hour

// Expiry is how long a certificate is valid; 0 if it has ended.
type Expiry struct {
	Certificate time.Duration `gauge:"certificate_expires_in_nanos" usage:"time until the node's certificate ends"`
	CA          time.Duration `gauge:"ca_expires_in_nanos" usage:"time until the CA ends that signed the node's certificate"`
}

// Expiry returns how long the certificate is valid.
func (c *Certificate) Expiry() Expiry {
	held := c.current()
	left := Expiry{Certificate: math.MaxInt64, CA: max(0, time.Until(held.caExpiry))}
	if held.certificate.Leaf != nil {
		left.Certificate = max(0, time.Until(held.expires()))
	}
	return left
}

// Warnings returns a sentence for each certificate that ends within 30 days.
func (l Expiry) Warnings() []string {
	var all []string
	warn := func(name, advice string, left time.Duration) {
		in := fmt.Sprintf("ends in %d days", int(left.Hours()/24))
		if left < 48*time.Hour {
			in = "ends in " + left.Round(time.Second).String()
		}
		if left == 0 {
			in = "has ended"
		}
		if left < endsSoon {
			all = append(all, fmt.Sprintf("%s %s: %s", name, in, advice))
		}
	}
	warn("the certificate", "renew it, for example with raftkv certs", l.Certificate)
	warn("the CA", "replace it by another one", l.CA)
	return all
}

// WatchExpiry logs the warnings until ctx ends, once a day.
func (c *Certificate) WatchExpiry(ctx context.Context) {
	for {
		for _, warning := range c.Expiry().Warnings() {
			c.log.Warn("certificates end soon", "warning", warning, "tls_cert", c.files.Cert, "tls_ca", c.files.CA)
		}
		select {
		case <-time.After(24 * time.Hour):
		case <-ctx.Done():
			return
		}
	}
}
