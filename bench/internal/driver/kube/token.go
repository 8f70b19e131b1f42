package kube

import (
	"crypto/sha256"
	"encoding/hex"
)

// TokenDigest returns the SHA-256 hash of a random token in hexadecimal. The load generator
// recognizes the token by it, so the pod's manifest need not contain the token itself.
func TokenDigest(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}
