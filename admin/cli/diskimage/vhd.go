package diskimage

import (
	"crypto/rand"
	"encoding/binary"
	"os"
	"time"
)

// vhdFooter is the last sector of a fixed VHD, which is otherwise a raw disk.
type vhdFooter struct {
	Cookie                 [8]byte
	Features, Version      uint32
	Next                   uint64
	Created                uint32 // in seconds since 2000
	Creator                [4]byte
	CreatorVersion         uint32
	CreatorOS              [4]byte
	OriginalSize, Size     uint64
	Cylinders              uint16
	Heads, SectorsPerTrack uint8
	Type, Checksum         uint32
	ID                     [16]byte
	_                      [428]byte
}

// newVHD begins a fixed VHD.
func newVHD(f *os.File, _ string, size int64) (Disk, func() error) {
	return sparse{f}, func() error {
		footer := vhdFooter{
			Cookie: [8]byte([]byte("conectix")), Features: 2, Version: 1 << 16, Next: 1<<64 - 1, Type: 2,
			Created: uint32(time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)) / time.Second),
			Creator: [4]byte([]byte("skep")), CreatorOS: [4]byte([]byte("Wi2k")),
			OriginalSize: uint64(size), Size: uint64(size),
			// Few sizes have an exact geometry. The largest tells readers to use Size.
			Cylinders: 65535, Heads: 16, SectorsPerTrack: 255,
		}
		_, _ = rand.Read(footer.ID[:]) // cannot fail
		b, _ := binary.Append(nil, binary.BigEndian, footer)
		for _, v := range b {
			footer.Checksum += uint32(v)
		}
		footer.Checksum = ^footer.Checksum
		b, _ = binary.Append(nil, binary.BigEndian, footer)
		_, err := f.WriteAt(b, size)
		return err
	}
}
