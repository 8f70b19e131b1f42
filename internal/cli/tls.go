package cli

import (
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"raftlab/transport/auth"
)

// TLSFlags adds the flags for a client's TLS files. The environment variables RAFTKV_TLS_CERT,
// RAFTKV_TLS_KEY and RAFTKV_TLS_CA set their defaults.
func TLSFlags(flags *pflag.FlagSet, f *auth.Files) {
	flags.StringVar(&f.Cert, "tls-cert", os.Getenv("RAFTKV_TLS_CERT"),
		"client TLS certificate `FILE` (env: RAFTKV_TLS_CERT)")
	flags.StringVar(&f.Key, "tls-key", os.Getenv("RAFTKV_TLS_KEY"),
		"private key `FILE` for --tls-cert (env: RAFTKV_TLS_KEY)")
	flags.StringVar(&f.CA, "tls-ca", os.Getenv("RAFTKV_TLS_CA"),
		"verify the nodes' certificates with the CA in `FILE` (env: RAFTKV_TLS_CA)")
}

// LoadCertificate loads the files named by [TLSFlags]. It returns nil if none is named, a usage
// error if only some are, and another error if they can't be loaded. It prints a warning to stderr
// if a certificate expires soon.
func LoadCertificate(f auth.Files) (*auth.Certificate, error) {
	if err := f.Validate(); err != nil {
		return nil, Usagef("%w", err)
	}
	certificate, err := auth.Load(f, nil)
	if certificate == nil || err != nil {
		return nil, err
	}
	for _, warning := range certificate.Expiry().Warnings() {
		_, _ = fmt.Fprintf(os.Stderr, "warning: %s (--tls-cert %s, --tls-ca %s)\n", warning, f.Cert, f.CA)
	}
	return certificate, nil
}
