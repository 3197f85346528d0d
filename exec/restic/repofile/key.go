package repofile

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/poly1305" //nolint:staticcheck // The format prescribes Poly1305-AES.
	"golang.org/x/crypto/scrypt"
)

// Overhead is what encryption adds: a nonce before the data and a tag after it.
const Overhead = aes.BlockSize + poly1305.TagSize

// ErrWrongPassword reports a password that opens no key.
var ErrWrongPassword = errors.New("wrong password: RESTIC_PASSWORD does not match any key of the repository")

// Key encrypts with AES-256 in counter mode, and authenticates with Poly1305-AES.
type Key struct {
	encrypt, mac cipher.Block
	r            [16]byte
}

// newKey takes 64 bytes: the key for encryption, then k and r of the tag.
func newKey(material []byte) (*Key, error) {
	if len(material) != 64 {
		return nil, Damaged("invalid key length of %d bytes", len(material))
	}
	encrypt, err := aes.NewCipher(material[:32])
	if err != nil {
		return nil, err
	}
	mac, err := aes.NewCipher(material[32:48])
	return &Key{encrypt: encrypt, mac: mac, r: [16]byte(material[48:])}, err
}

func (k *Key) oneTimeKey(nonce []byte) *[32]byte {
	var key [32]byte
	copy(key[:], k.r[:])
	k.mac.Encrypt(key[16:], nonce)
	return &key
}

// Seal appends the encrypted form of plain to dst. They must not overlap.
func (k *Key) Seal(dst, plain []byte) []byte {
	start := len(dst)
	dst = slices.Grow(dst, len(plain)+Overhead)[:start+len(plain)+Overhead]
	nonce := dst[start : start+aes.BlockSize]
	text := dst[start+aes.BlockSize : len(dst)-poly1305.TagSize]
	_, _ = rand.Read(nonce)
	cipher.NewCTR(k.encrypt, nonce).XORKeyStream(text, plain)
	poly1305.Sum((*[poly1305.TagSize]byte)(dst[len(dst)-poly1305.TagSize:]), text, k.oneTimeKey(nonce))
	return dst
}

// Open returns the plain text, or false if sealed is not authentic.
func (k *Key) Open(sealed []byte) ([]byte, bool) {
	if len(sealed) < Overhead {
		return nil, false
	}
	nonce := sealed[:aes.BlockSize]
	text := sealed[aes.BlockSize : len(sealed)-poly1305.TagSize]
	if !poly1305.Verify((*[poly1305.TagSize]byte)(sealed[len(sealed)-poly1305.TagSize:]), text, k.oneTimeKey(nonce)) {
		return nil, false
	}
	plain := make([]byte, len(text))
	cipher.NewCTR(k.encrypt, nonce).XORKeyStream(plain, text)
	return plain, true
}

// keyFile holds the master key, encrypted with a key that is derived from a password.
type keyFile struct {
	Created  time.Time `json:"created"`
	Username string    `json:"username"`
	KDF      string    `json:"kdf"`
	N        int       `json:"N"`
	R        int       `json:"r"`
	P        int       `json:"p"`
	Salt     []byte    `json:"salt"`
	Data     []byte    `json:"data"`
}

type masterKey struct {
	MAC struct {
		K []byte `json:"k"`
		R []byte `json:"r"`
	} `json:"mac"`
	Encrypt []byte `json:"encrypt"`
}

// Derive stands for a password. It returns the 64 bytes that scrypt derives from it.
type Derive = func(salt []byte, n, r, p int) ([]byte, error)

// FromPassword returns the [Derive] of a password.
func FromPassword(password string) Derive {
	return func(salt []byte, n, r, p int) ([]byte, error) {
		material, err := scrypt.Key([]byte(password), salt, n, r, p, 64)
		if err != nil {
			return nil, Damaged("a key file is invalid: %v", err)
		}
		return material, nil
	}
}

// derive bounds the work, because a key file is not authenticated. The limit is 64 MiB of memory,
// which is above restic's own.
func (f keyFile) derive(password Derive) (*Key, error) {
	if f.KDF != "scrypt" || f.R < 1 || f.R > 32 || f.N > (64<<20)/128/f.R || f.P < 1 || f.P > 128 {
		return nil, fmt.Errorf("a key file of the backup repository asks for the key derivation function %.20q with N=%d, r=%d and p=%d, which is beyond the limits that Skep supports", f.KDF, f.N, f.R, f.P)
	}
	material, err := password(f.Salt, f.N, f.R, f.P)
	if err != nil {
		return nil, err
	}
	return newKey(material)
}

func random(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.Read(data)
	return data
}

// NewKey returns a new master key, and the key file that password opens.
func NewKey(password Derive, now time.Time) (*Key, []byte, error) {
	material := random(64)
	master := masterKey{Encrypt: material[:32]}
	master.MAC.K = material[32:48]
	master.MAC.R = material[48:]
	plain, err := json.Marshal(master)
	if err != nil {
		return nil, nil, err
	}
	file := keyFile{Created: now, Username: "skep", KDF: "scrypt", N: 32768, R: 8, P: 2, Salt: random(64)}
	outer, err := file.derive(password)
	if err != nil {
		return nil, nil, err
	}
	file.Data = outer.Seal(nil, plain)
	data, err := json.Marshal(file)
	if err != nil {
		return nil, nil, err
	}
	key, err := newKey(material)
	return key, data, err
}

// OpenKey returns the master key in a key file.
func OpenKey(data []byte, password Derive) (*Key, error) {
	var file keyFile
	if err := json.Unmarshal(data, &file); err != nil {
		return nil, Damaged("a key file is invalid: %v", err)
	}
	outer, err := file.derive(password)
	if err != nil {
		return nil, err
	}
	plain, ok := outer.Open(file.Data)
	if !ok {
		return nil, ErrWrongPassword
	}
	var master masterKey
	if json.Unmarshal(plain, &master) != nil {
		return nil, Damaged("the master key is invalid")
	}
	return newKey(slices.Concat(master.Encrypt, master.MAC.K, master.MAC.R))
}
