package treesync

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
)

const (
	// KeySize is the size of a Hasher's key.
	KeySize = 16
	// SumSize is the size of a sum.
	SumSize = 16
)

// Hasher makes the sums by which blocks are compared and verified. A sum is a GMAC, which is
// several times as fast as SHA-256. The key is random for each sync, and those who write the files
// see neither it nor a sum, so they cannot make two blocks with one sum.
type Hasher struct{ gcm cipher.AEAD }

// NewHasher returns a Hasher, which goroutines can share.
func NewHasher(key [KeySize]byte) (Hasher, error) {
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return Hasher{}, err
	}
	gcm, err := cipher.NewGCM(block)
	return Hasher{gcm}, err
}

// Append appends the sum of data at an offset of its file.
func (h Hasher) Append(to []byte, offset int64, data []byte) []byte {
	var nonce [12]byte
	binary.BigEndian.PutUint64(nonce[:], uint64(offset))
	return h.gcm.Seal(to, nonce[:], nil, data)
}
