package secret

import (
	"crypto/sha256"
	"encoding/hex"
)

// Digest returns the SHA-256 hash of a random token in hexadecimal. A server can recognize the token
// by it, and it may be public. It is not suitable for passwords, which can be guessed.
func Digest(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}
