package load

import (
	"cmp"
	"slices"
)

// Values of Config.KeyOrder.
const (
	// Ordered makes the keys sort by their indexes, so that inserts append to the key space.
	Ordered = "ordered"
	// Hashed starts each key with a hash of its index, so that inserts spread over the key space.
	Hashed = "hashed"
)

// After its prefix, a key consists of decimal digits: a hash if the keys are Hashed, zeros as
// padding, and the key's index.
const (
	hashDigits  = 6
	indexDigits = 10

	// DefaultKeySize is the size of a key without its prefix if Config.KeySize is 0.
	DefaultKeySize = 16
	// MinHashedKeySize is the smallest Config.KeySize for Hashed keys.
	MinHashedKeySize = hashDigits + indexDigits
	// MinInsertKeySize is the smallest Config.KeySize for a load with inserts.
	MinInsertKeySize = indexDigits
)

func (c *Config) keySize() int { return cmp.Or(int(c.KeySize), DefaultKeySize) }

// AppendKey appends the key with the given index to dst and returns the extended slice.
func (c Config) AppendKey(dst []byte, index int) []byte {
	dst = append(dst, c.KeyPrefix...)
	digits := slices.Repeat([]byte{'0'}, c.keySize())
	putKeyDigits(digits, index, c.KeyOrder == Hashed)
	return append(dst, digits...)
}

// putKeyDigits turns the digits of any key into those of the key with the given index.
func putKeyDigits(digits []byte, index int, hashed bool) {
	putDecimal(digits[max(0, len(digits)-indexDigits):], uint64(index))
	if hashed {
		random := newWyrand(uint64(index), 0)
		putDecimal(digits[:hashDigits], random.Uint64())
	}
}

// putDecimal fills p with the last decimal digits of n, padded with leading zeros.
func putDecimal(p []byte, n uint64) {
	for i := len(p) - 1; i >= 0; i-- { //nolint:modernize // slices.Backward is for loops that read the elements
		p[i] = '0' + byte(n%10)
		n /= 10
	}
}

// KeyIndex is the inverse of [Config.AppendKey].
func (c *Config) KeyIndex(key []byte) int { return indexOfKey(key[len(c.KeyPrefix):]) }

// indexOfKey is the inverse of Config.AppendKey, for a key without a prefix or with at least
// indexDigits digits.
func indexOfKey(key []byte) int {
	index := 0
	for _, digit := range key[max(0, len(key)-indexDigits):] {
		index = 10*index + int(digit-'0')
	}
	return index
}

// endOfKeys returns a key that sorts after all keys of the load, and before any other key that does.
func (c *Config) endOfKeys() []byte { return append([]byte(c.KeyPrefix), '9'+1) }
