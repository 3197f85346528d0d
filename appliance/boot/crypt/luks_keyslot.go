package crypt

import (
	"bytes"
	"crypto/aes"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/xts"
	"golang.org/x/sys/unix"
)

// The data is encrypted with one random key, the volume's key, which never changes. Each key that opens the
// volume has a keyslot: a copy of the volume's key, encrypted with it. So keys can be added and removed
// without encrypting the data again.

const (
	// stripes is how many blocks a key is spread over, so that erasing any of them destroys it.
	stripes = 4000
	// areaSize is the room of a keyslot: the stripes, up to a multiple of 4096 bytes.
	areaSize = 258048
	// fewRounds is the least that cryptsetup accepts. A random key needs no more.
	fewRounds = 1000
)

// ErrWrongKey is the error for a key that opens no keyslot.
var ErrWrongKey = errors.New("the key does not open the LUKS volume")

// digest is a hash by which the volume's key is recognised.
type digest struct {
	Type       string   `json:"type"`
	Keyslots   []string `json:"keyslots"`
	Segments   []string `json:"segments"`
	Hash       string   `json:"hash"`
	Iterations int      `json:"iterations"`
	Salt       []byte   `json:"salt"`
	Digest     []byte   `json:"digest"`
}

func newDigest(key []byte) *digest {
	d := &digest{Type: "pbkdf2", Keyslots: []string{}, Segments: []string{"0"}, Hash: "sha256", Iterations: fewRounds, Salt: random(32)}
	d.Digest = d.of(key)
	return d
}

func (d *digest) of(key []byte) []byte {
	sum, _ := pbkdf2.Key(sha256.New, string(key), d.Salt, d.Iterations, sha256.Size) // fails only for other lengths
	return sum
}

// keyslot describes a copy of the volume's key that is encrypted with a user's key.
type keyslot struct {
	Type    string `json:"type"`
	KeySize int    `json:"key_size"`
	Split   struct {
		Type    string `json:"type"`
		Stripes int    `json:"stripes"`
		Hash    string `json:"hash"`
	} `json:"af"`
	Area struct {
		Type       string `json:"type"`
		Offset     int64  `json:"offset,string"`
		Size       int64  `json:"size,string"`
		Encryption string `json:"encryption"`
		KeySize    int    `json:"key_size"`
	} `json:"area"`
	KDF kdf `json:"kdf"`
}

// kdf says how a user's key becomes the key of a keyslot.
type kdf struct {
	Type       string `json:"type"`
	Hash       string `json:"hash,omitempty"`
	Iterations int    `json:"iterations,omitempty"`
	Time       uint32 `json:"time,omitempty"`
	Memory     uint32 `json:"memory,omitempty"` // in KiB
	CPUs       uint8  `json:"cpus,omitempty"`
	Salt       []byte `json:"salt"`
}

// derive stretches a user's key, and returns the cipher for its keyslot.
func (k kdf) derive(key string) (*xts.Cipher, error) {
	var derived []byte
	var machine unix.Sysinfo_t
	err := unix.Sysinfo(&machine)
	usableArgon2 := k.Type == "argon2id" && k.Time != 0 && k.CPUs != 0 // argon2 panics on a zero
	halfOfMemory := machine.Totalram * uint64(machine.Unit) / 2
	switch {
	case k.Type == "pbkdf2" && k.Hash == "sha256":
		derived, err = pbkdf2.Key(sha256.New, key, k.Salt, k.Iterations, keySize)
	case !usableArgon2:
		err = fmt.Errorf("unknown key derivation %s %s", k.Type, k.Hash)
	case uint64(k.Memory)<<10 > halfOfMemory:
		// cryptsetup may have added the key on a larger machine. This is the first process, which must not
		// run out of memory.
		err = fmt.Errorf("deriving the key needs %d MiB, more than half of this machine's memory", k.Memory>>10)
	default:
		derived = argon2.IDKey([]byte(key), k.Salt, k.Time, k.Memory, k.CPUs, keySize)
	}
	if err != nil {
		return nil, err
	}
	return xts.NewCipher(aes.NewCipher, derived)
}

// Strength says how hard a key is to guess.
type Strength bool

// A RandomKey has 128 random bits or more. A ChosenKey, which a person has made up, is stretched by Argon2id
// with 64 MiB, the second setting of RFC 9106, which the smallest machines can afford.
const (
	RandomKey Strength = true
	ChosenKey Strength = false
)

// AddKey adds a keyslot in which key encrypts the volume's key, and returns its ID. It writes only to free
// room, and the keyslot counts after the next [Volume.Save], so a power cut leaves the other keys working.
func (v *Volume) AddKey(volumeKey []byte, key string, strength Strength) (string, error) {
	s := keyslot{Type: "luks2", KeySize: keySize, KDF: kdf{Type: "argon2id", Time: 3, Memory: 64 << 10, CPUs: 4, Salt: random(32)}}
	if strength == RandomKey {
		s.KDF = kdf{Type: "pbkdf2", Hash: "sha256", Iterations: fewRounds, Salt: random(32)}
	}
	s.Split.Type = "luks1"
	s.Split.Stripes = stripes
	s.Split.Hash = "sha256"
	s.Area.Type = "raw"
	s.Area.Offset = v.freeArea()
	s.Area.Size = areaSize
	s.Area.Encryption = cipherName
	s.Area.KeySize = keySize
	if s.Area.Offset+areaSize > DataOffset {
		return "", errors.New("the LUKS2 volume has no space for more keys")
	}
	cipher, err := s.KDF.derive(key)
	if err != nil {
		return "", err
	}
	// All stripes are random but the last, which is chosen so that together they give the volume's key.
	area := random(stripes * keySize)
	subtle.XORBytes(area[len(area)-keySize:], fold(area), volumeKey)
	eachSector(area, cipher.Encrypt)
	if err := v.write(area, s.Area.Offset); err != nil {
		return "", fmt.Errorf("write a keyslot: %w", err)
	}
	id := freeID(v.meta.Keyslots)
	v.meta.Keyslots[id] = marshal(s)
	d := v.meta.Digests["0"]
	d.Keyslots = append(d.Keyslots, id)
	return id, nil
}

// freeArea returns the lowest offset at which a new keyslot overlaps no other. The keyslots are in no order,
// so it checks all of them again after each move.
func (v *Volume) freeArea() int64 {
	offset := int64(2 * headerSize)
	for moved := true; moved; {
		moved = false
		for _, raw := range v.meta.Keyslots {
			var s keyslot
			if json.Unmarshal(raw, &s) != nil {
				continue
			}
			end := s.Area.Offset + s.Area.Size
			if overlaps := offset < end && s.Area.Offset < offset+areaSize; overlaps {
				offset = end
				moved = true
			}
		}
	}
	return offset
}

// RemoveKey saves the header without a keyslot, and then overwrites the keyslot. In this order, a power cut
// never leaves a header that names a destroyed keyslot.
func (v *Volume) RemoveKey(id string) error {
	var s keyslot
	if err := json.Unmarshal(v.meta.Keyslots[id], &s); err != nil {
		return fmt.Errorf("keyslot %s: %w", id, err)
	}
	d := v.meta.Digests["0"]
	d.Keyslots = slices.DeleteFunc(d.Keyslots, func(other string) bool { return other == id })
	delete(v.meta.Keyslots, id)
	if err := v.Save(); err != nil {
		return err
	}
	if s.Area.Offset+areaSize > DataOffset {
		return nil // the offset comes from the disk, and a wrong one must not make us overwrite data
	}
	// Otherwise a copy of the old header would make the removed key work again.
	return v.write(random(stripes*keySize), s.Area.Offset)
}

// Unlock returns the volume's key. It tries the given keyslots, or else all.
func (v *Volume) Unlock(key string, slots ...string) ([]byte, error) {
	if len(slots) == 0 {
		slots = slices.Sorted(maps.Keys(v.meta.Keyslots))
	}
	errs := []error{ErrWrongKey}
	for _, id := range slots {
		volumeKey, err := v.open(id, key)
		if d := v.meta.Digests["0"]; err == nil && bytes.Equal(d.of(volumeKey), d.Digest) {
			return volumeKey, nil
		}
		if err != nil {
			// Another keyslot may still open, such as ours beside one that only cryptsetup can read.
			errs = append(errs, fmt.Errorf("keyslot %s: %w", id, err))
		}
	}
	return nil, errors.Join(errs...)
}

// open decrypts a keyslot. With a wrong key the result is random.
func (v *Volume) open(id, key string) ([]byte, error) {
	var s keyslot
	if err := json.Unmarshal(v.meta.Keyslots[id], &s); err != nil {
		return nil, err
	}
	ownSplit := s.Split.Stripes == stripes && s.Split.Hash == "sha256"
	ownCipher := s.Area.Encryption == cipherName && s.Area.KeySize == keySize
	if s.KeySize != keySize || !ownSplit || !ownCipher {
		return nil, errors.New("the keyslot has settings that only cryptsetup supports")
	}
	cipher, err := s.KDF.derive(key)
	if err != nil {
		return nil, err
	}
	area := make([]byte, stripes*keySize)
	if _, err := v.device.ReadAt(area, s.Area.Offset); err != nil {
		return nil, err
	}
	eachSector(area, cipher.Decrypt)
	volumeKey := area[len(area)-keySize:]
	subtle.XORBytes(volumeKey, fold(area), volumeKey)
	return slices.Clone(volumeKey), nil
}

func eachSector(area []byte, crypt func(to, from []byte, sector uint64)) {
	number := uint64(0)
	for sector := range slices.Chunk(area, SectorSize) {
		crypt(sector, sector, number)
		number++
	}
}

// fold combines all stripes but the last, as the anti-forensic split of LUKS does. The last stripe
// is the result XOR the key.
func fold(area []byte) []byte {
	sum := make([]byte, keySize)
	var input [4 + sha256.Size]byte
	for stripe := range slices.Chunk(area[:len(area)-keySize], keySize) {
		subtle.XORBytes(sum, sum, stripe)
		for i := range keySize / sha256.Size {
			part := sum[i*sha256.Size:][:sha256.Size]
			binary.BigEndian.PutUint32(input[:], uint32(i))
			copy(input[4:], part)
			hashed := sha256.Sum256(input[:])
			copy(part, hashed[:])
		}
	}
	return sum
}
