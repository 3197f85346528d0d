package crypt

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

const (
	// headerSize is the size of one copy of the header: binarySize bytes, then JSON.
	headerSize, binarySize = 16 << 10, 4 << 10
	// DataOffset is where the encrypted data begins, in bytes.
	DataOffset = 16 << 20
	// SectorSize is the unit of encryption. Disks with sectors of 512 bytes write no larger unit
	// as a whole.
	SectorSize = 512
	cipherName = "aes-xts-plain64"
	keySize    = 64
)

// ErrNoVolume is the error for a device without a volume. A device that cannot be read, or whose
// header is damaged, has another error: it may have data.
var ErrNoVolume = errors.New("no LUKS2 header")

var errDamaged = errors.New("the LUKS header is damaged, or has a form that only cryptsetup reads")

// Device is a partition or a file.
type Device interface {
	io.ReaderAt
	io.WriterAt
	Sync() error
}

// binaryHeader is the beginning of a copy of the header, in big-endian order.
type binaryHeader struct {
	Magic          [6]byte
	Version        uint16
	Size, Sequence uint64
	Label          [48]byte
	ChecksumKind   [32]byte
	Salt           [64]byte
	UUID           [40]byte
	Subsystem      [48]byte
	Offset         uint64
	_              [184]byte
	Checksum       [64]byte
}

const checksumAt = 448

func magicOf(offset int64) [6]byte {
	if offset == 0 {
		return [6]byte([]byte("LUKS\xba\xbe"))
	}
	return [6]byte([]byte("SKUL\xba\xbe"))
}

// metadata is the header's JSON. What this package does not change stays as it was read.
type metadata struct {
	Keyslots map[string]json.RawMessage `json:"keyslots"`
	Tokens   map[string]json.RawMessage `json:"tokens"`
	Segments map[string]json.RawMessage `json:"segments"`
	Digests  map[string]*digest         `json:"digests"`
	Config   json.RawMessage            `json:"config"`
}

// Volume is the header of a volume. Only one goroutine may use it at a time.
type Volume struct {
	device Device
	binary binaryHeader
	meta   metadata
	// whole is the offset of the copy that was last read or written. The other one may be damaged
	// or old, so it is overwritten first.
	whole int64
}

// ReadVolume reads the newer one of the whole copies of a volume's header.
func ReadVolume(d Device) (*Volume, error) {
	first, firstErr := readCopy(d, 0)
	v, err := readCopy(d, headerSize)
	switch {
	case firstErr == nil && (err != nil || first.binary.Sequence >= v.binary.Sequence):
		v = first
	case err == nil:
	case errors.Is(firstErr, ErrNoVolume) && !errors.Is(err, errDamaged):
		return nil, err
	default:
		// The first Save begins with the second copy, so damage to that alone is no volume yet.
		return nil, firstErr
	}
	var s segment
	if json.Unmarshal(v.meta.Segments["0"], &s) != nil || s != dataSegment() || len(v.meta.Segments) != 1 || v.meta.Digests["0"] == nil {
		return nil, errors.New("the LUKS2 volume was encrypted anew with other settings, and only cryptsetup opens it")
	}
	return v, nil
}

// HasHeader reports whether a device has the beginning of either copy of the header, whole or not.
func HasHeader(d io.ReaderAt) (bool, error) {
	for _, offset := range []int64{0, headerSize} {
		got := magicOf(offset)
		if _, err := d.ReadAt(got[:], offset); err != nil {
			return false, fmt.Errorf("read the LUKS2 header: %w", err)
		}
		if got == magicOf(offset) {
			return true, nil
		}
	}
	return false, nil
}

func readCopy(d Device, offset int64) (*Volume, error) {
	raw, v := make([]byte, headerSize), &Volume{device: d, whole: offset}
	if _, err := d.ReadAt(raw, offset); err != nil {
		return nil, fmt.Errorf("read the LUKS2 header: %w", err)
	}
	if _, err := binary.Decode(raw, binary.BigEndian, &v.binary); err != nil || v.binary.Magic != magicOf(offset) {
		return nil, ErrNoVolume
	}
	clear(raw[checksumAt : checksumAt+64])
	if sum := sha256.Sum256(raw); v.binary.Version != 2 || !bytes.HasPrefix(v.binary.Checksum[:], sum[:]) {
		return nil, errDamaged
	}
	if json.Unmarshal(bytes.TrimRight(raw[binarySize:], "\x00"), &v.meta) != nil || v.meta.Keyslots == nil || v.meta.Tokens == nil {
		return nil, errDamaged
	}
	return v, nil
}

// Save writes the header. Changes of keys and tokens count from then on.
func (v *Volume) Save() error {
	text, err := json.Marshal(v.meta)
	if err != nil {
		return err
	}
	if len(text) >= headerSize-binarySize {
		return errors.New("the LUKS2 header has no room for more keys")
	}
	v.binary.Sequence++
	for range 2 {
		other := headerSize - v.whole
		if err := v.writeCopy(text, other); err != nil {
			return fmt.Errorf("write the LUKS2 header: %w", err)
		}
		v.whole = other
	}
	return nil
}

func (v *Volume) writeCopy(text []byte, offset int64) error {
	h, raw := v.binary, make([]byte, headerSize)
	h.Magic, h.Offset, h.Checksum, h.Salt = magicOf(offset), uint64(offset), [64]byte{}, [64]byte(random(64))
	if _, err := binary.Encode(raw, binary.BigEndian, h); err != nil {
		return err
	}
	copy(raw[binarySize:], text)
	sum := sha256.Sum256(raw)
	copy(raw[checksumAt:], sum[:])
	return v.write(raw, offset)
}

// write writes after all earlier writes are on the disk, and returns when this one is.
func (v *Volume) write(data []byte, offset int64) error {
	if _, err := v.device.WriteAt(data, offset); err != nil {
		return err
	}
	return v.device.Sync()
}

func random(size int) []byte {
	b := make([]byte, size)
	rand.Read(b) // never fails
	return b
}

// segment describes the encrypted data.
type segment struct {
	Type       string `json:"type"`
	Offset     int64  `json:"offset,string"`
	Size       string `json:"size"`
	IVTweak    string `json:"iv_tweak"`
	Encryption string `json:"encryption"`
	SectorSize int    `json:"sector_size"`
}

func dataSegment() segment {
	return segment{Type: "crypt", Offset: DataOffset, Size: "dynamic", IVTweak: "0", Encryption: cipherName, SectorSize: SectorSize}
}

// NewVolume returns a volume without keys, and the random key of its data. The device has a volume only
// after [Volume.Save].
func NewVolume(d Device, label string) (*Volume, []byte) {
	v, key, id := &Volume{device: d}, random(keySize), random(16)
	v.binary = binaryHeader{Version: 2, Size: headerSize}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	copy(v.binary.UUID[:], fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]))
	copy(v.binary.Label[:47], label)
	copy(v.binary.ChecksumKind[:], "sha256")
	v.meta = metadata{
		Keyslots: map[string]json.RawMessage{}, Tokens: map[string]json.RawMessage{},
		Segments: map[string]json.RawMessage{"0": marshal(dataSegment())},
		Digests:  map[string]*digest{"0": newDigest(key)},
		Config:   fmt.Appendf(nil, `{"json_size":"%d","keyslots_size":"%d"}`, headerSize-binarySize, DataOffset-2*headerSize),
	}
	return v, key
}

// marshal encodes a value of this package's types, which cannot fail.
func marshal(v any) json.RawMessage {
	text, _ := json.Marshal(v)
	return text
}
