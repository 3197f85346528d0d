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

// ErrNoVolume is the error for a device without a volume. The caller may then format the device. One that
// cannot be read, or whose first header is damaged, therefore has another error: it may have data.
var ErrNoVolume = errors.New("no LUKS2 header")

var errDamaged = errors.New("the LUKS header is damaged, or is in a format that only cryptsetup can read")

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

// ReadVolume reads a volume's header. Of its two copies it takes the newer one that is intact.
func ReadVolume(d Device) (*Volume, error) {
	first, firstErr := readCopy(d, 0)
	second, secondErr := readCopy(d, headerSize)
	var v *Volume
	switch {
	case firstErr == nil && secondErr == nil:
		v = first
		if second.binary.Sequence > first.binary.Sequence {
			v = second // the power failed between the two writes of a Save
		}
	case firstErr == nil:
		v = first
	case secondErr == nil:
		v = second
	case errors.Is(firstErr, ErrNoVolume) && !errors.Is(secondErr, errDamaged):
		// The second copy is missing too, or could not be read. Only the former means that there is no volume.
		return nil, secondErr
	case errors.Is(firstErr, ErrNoVolume):
		// The first Save begins with the second copy, and was interrupted there. No data was written yet.
		return nil, firstErr
	default:
		// The first copy is damaged or unreadable, so the device may have data and must not be formatted.
		return nil, firstErr
	}
	// Map passes fixed settings to the kernel. With any others it would decrypt the data to garbage.
	var s segment
	ownSegment := json.Unmarshal(v.meta.Segments["0"], &s) == nil && s == dataSegment()
	if !ownSegment || len(v.meta.Segments) != 1 || v.meta.Digests["0"] == nil {
		return nil, errors.New("the LUKS2 volume was re-encrypted with settings that Skep does not support; only cryptsetup can open it")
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

// readCopy reads the copy of the header at an offset. Without the magic number there is no volume. With it,
// any other fault is damage.
func readCopy(d Device, offset int64) (*Volume, error) {
	raw := make([]byte, headerSize)
	v := &Volume{device: d, whole: offset}
	if _, err := d.ReadAt(raw, offset); err != nil {
		return nil, fmt.Errorf("read the LUKS2 header: %w", err)
	}
	if _, err := binary.Decode(raw, binary.BigEndian, &v.binary); err != nil || v.binary.Magic != magicOf(offset) {
		return nil, ErrNoVolume
	}
	clear(raw[checksumAt : checksumAt+64]) // the checksum is computed with its own field set to zero
	sum := sha256.Sum256(raw)
	if v.binary.Version != 2 || !bytes.HasPrefix(v.binary.Checksum[:], sum[:]) {
		return nil, errDamaged
	}
	if json.Unmarshal(bytes.TrimRight(raw[binarySize:], "\x00"), &v.meta) != nil {
		return nil, errDamaged
	}
	if v.meta.Keyslots == nil || v.meta.Tokens == nil {
		return nil, errDamaged
	}
	return v, nil
}

// Save writes both copies of the header. Changes of keys and tokens take effect only then.
func (v *Volume) Save() error {
	text, err := json.Marshal(v.meta)
	if err != nil {
		return err
	}
	if len(text) >= headerSize-binarySize {
		return errors.New("the LUKS2 header has no space for more keys")
	}
	v.binary.Sequence++
	// Each write goes to the copy that is not known to be intact, and is synced before the next. A power cut
	// can therefore damage only one copy, and never the last good one.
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
	h := v.binary
	h.Magic = magicOf(offset)
	h.Offset = uint64(offset)
	h.Checksum = [64]byte{}
	h.Salt = [64]byte(random(64))
	raw := make([]byte, headerSize)
	if _, err := binary.Encode(raw, binary.BigEndian, h); err != nil {
		return err
	}
	copy(raw[binarySize:], text)
	sum := sha256.Sum256(raw)
	copy(raw[checksumAt:], sum[:])
	return v.write(raw, offset)
}

// write returns when the data is on the disk. All writes go through it, so they reach the disk in order.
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
	v := &Volume{device: d}
	key := random(keySize)
	v.binary = binaryHeader{Version: 2, Size: headerSize}
	id := random(16)
	id[6] = id[6]&0x0f | 0x40 // a UUID of version 4
	id[8] = id[8]&0x3f | 0x80 // and of the variant of RFC 4122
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
