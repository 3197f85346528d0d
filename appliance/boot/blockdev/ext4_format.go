package blockdev

import (
	"bytes"
	_ "embed" // the template
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unsafe"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

// template is an empty file system: its size in bytes, then the number and the content of
// each block that is not zero. TestTemplate makes it.
//
//go:embed template.zst
var template []byte

const (
	blockSize = 4096
	// backup is the number of the block with the second copy of the superblock.
	backup = 32768
	// superblock is the offset of the first copy in its block. The second copy is at the
	// beginning of its block.
	superblock = 1024
	// magicAt and uuidAt are offsets in a superblock.
	magicAt, uuidAt = 0x38, 0x68
)

var magic = []byte{0x53, 0xef}

// Ext4State is what a partition holds.
type Ext4State int

// The states of a partition. Ext4Unknown is one with data that is not a whole ext4 file system.
const (
	Ext4Unknown Ext4State = iota
	Ext4Empty
	Ext4Formatted
)

// ProbeExt4 returns the state of a partition. A partition without a first superblock may have
// a damaged file system: it is empty only if its first block is zero and the second copy
// of the superblock is missing or from the template.
func ProbeExt4(r io.ReaderAt) (Ext4State, error) {
	first, second := make([]byte, blockSize), make([]byte, blockSize)
	if _, err := r.ReadAt(first, 0); err != nil {
		return Ext4Unknown, fmt.Errorf("read the first block: %w", err)
	}
	if isSuperblock(first[superblock:]) {
		return Ext4Formatted, nil
	}
	if _, err := r.ReadAt(second, backup*blockSize); err != nil {
		return Ext4Unknown, fmt.Errorf("read the second superblock: %w", err)
	}
	// The template's UUID is zero until the first mount, so such a superblock is of an unfinished formatting.
	unused := !isSuperblock(second) || bytes.Equal(second[uuidAt:uuidAt+16], make([]byte, 16))
	if bytes.Equal(first, make([]byte, blockSize)) && unused {
		return Ext4Empty, nil
	}
	return Ext4Unknown, nil
}

// HasExt4Superblock reports whether a device has a file system, or the second superblock of one that was used.
// It is for an encrypted device, on which what was never written reads as random bytes, so it asks for
// more than the two bytes of the magic number.
func HasExt4Superblock(r io.ReaderAt) (bool, error) {
	const logBlockSizeAt, revisionAt = 0x18, 0x4c
	first, second := make([]byte, blockSize), make([]byte, blockSize)
	_, err := r.ReadAt(first, superblock)
	if err == nil {
		_, err = r.ReadAt(second, backup*blockSize)
	}
	if err != nil {
		return false, fmt.Errorf("read the superblocks: %w", err)
	}
	plausible := func(b []byte) bool {
		validBlockSize := binary.LittleEndian.Uint32(b[logBlockSizeAt:]) <= 6 // up to 64 KiB
		validRevision := binary.LittleEndian.Uint32(b[revisionAt:]) <= 1
		return isSuperblock(b) && validBlockSize && validRevision
	}
	ofTemplate := bytes.Equal(second[uuidAt:uuidAt+16], make([]byte, 16))
	wasUsed := plausible(second) && !ofTemplate
	return plausible(first) || wasUsed, nil
}

// Ext4Unfinished reports whether a device has what an interrupted [FormatExt4] left: the template's second
// superblock, but no first one.
func Ext4Unfinished(r io.ReaderAt) bool {
	const labelAt = 0x78
	second := make([]byte, blockSize)
	state, err := ProbeExt4(r)
	if err == nil {
		_, err = r.ReadAt(second, backup*blockSize)
	}
	if err != nil || state != Ext4Empty {
		return false
	}
	return isSuperblock(second) && bytes.HasPrefix(second[labelAt:], []byte("SWARMDATA\x00"))
}

// Ext4HasErrors reports whether the kernel has noted errors in a file system, or its first
// superblock cannot be read.
func Ext4HasErrors(r io.ReaderAt) bool {
	const stateAt, errorsFound = 0x3a, 2
	b := make([]byte, stateAt+1)
	_, err := r.ReadAt(b, superblock)
	return err != nil || !isSuperblock(b) || b[stateAt]&errorsFound != 0
}

func isSuperblock(b []byte) bool { return bytes.HasPrefix(b[magicAt:], magic) }

// EraseExt4 makes the part of a disk that begins at start empty, before it becomes a partition.
func EraseExt4(disk io.WriterAt, start int64) error {
	for _, block := range []int64{0, backup} {
		if _, err := disk.WriteAt(make([]byte, blockSize), start+block*blockSize); err != nil {
			return fmt.Errorf("erase the old file system: %w", err)
		}
	}
	return nil
}

// FormatExt4 creates an empty file system of 192 MiB, labelled SWARMDATA, on a block device or
// in a file. It writes the first block last, so that after an interruption the partition
// still counts as empty.
func FormatExt4(f *os.File) error {
	in, err := zstd.NewReader(bytes.NewReader(template), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer in.Close()
	var size uint64
	if err := binary.Read(in, binary.LittleEndian, &size); err != nil {
		return fmt.Errorf("read template: %w", err)
	}
	if err := zero(f, size); err != nil {
		return fmt.Errorf("format %s: clear: %w", f.Name(), err)
	}
	first := make([]byte, blockSize)
	for {
		var number uint32
		err := binary.Read(in, binary.LittleEndian, &number)
		if errors.Is(err, io.EOF) {
			break
		}
		block := make([]byte, blockSize)
		if _, err2 := io.ReadFull(in, block); err != nil || err2 != nil {
			return fmt.Errorf("read template: %w", errors.Join(err, err2))
		}
		if number == 0 {
			first = block // it has the superblock, and is written when all others are on the disk
			continue
		}
		if _, err := f.WriteAt(block, int64(number)*blockSize); err != nil {
			return fmt.Errorf("format: %w", err)
		}
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("format: %w", err)
	}
	if _, err := f.WriteAt(first, 0); err != nil {
		return fmt.Errorf("format: %w", err)
	}
	return f.Sync()
}

// zero clears the beginning of a device. It does not transfer zeros if the disk can clear
// blocks itself.
func zero(f *os.File, size uint64) error {
	r := [2]uint64{0, size}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.BLKZEROOUT, uintptr(unsafe.Pointer(&r)))
	if errno == 0 {
		return nil
	}
	if errno != unix.ENOTTY {
		return errno
	}
	// ENOTTY: f is a file, not a device.
	if err := f.Truncate(max(int64(size), length(f))); err != nil {
		return err
	}
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, int64(size))
}

func length(f *os.File) int64 {
	fi, err := f.Stat()
	if err != nil {
		return 0
	}
	return fi.Size()
}
