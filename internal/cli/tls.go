package cli

import (
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"raftlab/transport/auth"
)

// TLSFlags adds the flags of a client's certificate. RAFTKV_TLS_CERT and its like set their
// defaults.
func TLSFlags(flags *pflag.FlagSet, f *auth.Files) {
	flags.StringVar(&f.Cert, "tls-cert", os.Getenv("RAFTKV_TLS_CERT"),
		"`FILE` of this client's certificate; RAFTKV_TLS_CERT sets the default")
	flags.StringVar(&f.Key, "tls-key", os.Getenv("RAFTKV_TLS_KEY"), "`FILE` of its key; RAFTKV_TLS_KEY sets the default")
	flags.StringVar(&f.CA, "tls-ca", os.Getenv("RAFTKV_TLS_CA"),
		"`FILE` of the CA that signed the nodes' certificates; RAFTKV_TLS_CA sets the default")
}

// LoadCertificate loads the files of TLSFlags. It returns nil if none is named. It warns on stderr of a
// certificate that ends soon.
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
