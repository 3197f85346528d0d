// Package ringfile stores numbered records in a file of fixed size.
//
// Record n is in slot n modulo the number of slots, and overwrites the record that was there. Nothing is ever indexed,
// compacted or deleted. Each record is encrypted together with its number, so a slot that is torn, damaged or left from an
// earlier pass over the file reads as missing, and affects no other slot. The file is sparse, and writes are not synced.
package ringfile

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strconv"

	"skep/pki/seal"
)

// A slot starts with the record's number (8 bytes) and its sealed length (4 bytes), both big-endian.
const headerSize = 12

// Overhead is the part of a slot that a record cannot use.
const Overhead = headerSize + seal.Overhead

// firstRead is how much of a slot is read before its length is known. Most records are shorter.
const firstRead = 4096

// File describes a ring file, which the first write creates. The caller must not use it from two goroutines at once.
type File struct {
	Path            string
	Slots, SlotSize int
	Keys            *seal.Keyring
}

// Write stores record n, which must not be negative.
func (f File) Write(n int64, record []byte) error {
	if n < 0 || len(record) > f.SlotSize-Overhead {
		return fmt.Errorf("record %d of %d bytes does not fit in %s", n, len(record), f.Path)
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(f.Path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.write(file, n, record), file.Close())
}

func (f File) write(file *os.File, n int64, record []byte) error {
	sealed := f.Keys.Seal(f.domain(n), record)
	slot := binary.BigEndian.AppendUint64(make([]byte, 0, headerSize+len(sealed)), uint64(n))
	slot = binary.BigEndian.AppendUint32(slot, uint32(len(sealed)))
	_, err := file.WriteAt(append(slot, sealed...), f.offset(n))
	return err
}

// Range returns the intact records whose numbers are at least from and below to, in order.
func (f File) Range(from, to int64) iter.Seq2[int64, []byte] {
	return f.records(max(from, 0), to, func(position, number int64) bool { return number == position })
}

// All returns every intact record with its number, in the order of the slots.
func (f File) All() iter.Seq2[int64, []byte] {
	return f.records(0, int64(f.Slots), func(_, _ int64) bool { return true })
}

// Reseal seals every record with the keyring's active key, so that it stays readable when the older keys are retired.
func (f File) Reseal(ctx context.Context) error {
	file, err := os.OpenFile(f.Path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	for n, record := range f.All() {
		if err := errors.Join(ctx.Err(), f.write(file, n, record)); err != nil {
			return err
		}
	}
	return file.Sync()
}

// records reads the slots of the positions that are at least from and below to, and returns the intact records that
// are wanted. The number of a slot's record differs from its position if the record is from another turn.
func (f File) records(from, to int64, wanted func(position, number int64) bool) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		file, err := os.Open(f.Path)
		if err != nil {
			return // a file that cannot be read has no records
		}
		defer file.Close()
		buffer := make([]byte, f.SlotSize)
		for position := from; position < to; position++ {
			number, sealed := f.read(file, position, buffer)
			if sealed == nil || !wanted(position, number) {
				continue
			}
			if record, err := f.Keys.Open(f.domain(number), sealed); err == nil && !yield(number, record) {
				return
			}
		}
	}
}

// read returns nil for a slot that is empty, cut short or unreadable.
func (f File) read(file *os.File, position int64, buffer []byte) (number int64, sealed []byte) {
	have, _ := file.ReadAt(buffer[:min(firstRead, len(buffer))], f.offset(position))
	if have < headerSize {
		return 0, nil
	}
	number = int64(binary.BigEndian.Uint64(buffer))
	end := headerSize + int(binary.BigEndian.Uint32(buffer[8:]))
	if end == headerSize || end > len(buffer) {
		return 0, nil
	}
	if end > have {
		if _, err := file.ReadAt(buffer[have:end], f.offset(position)+int64(have)); err != nil {
			return 0, nil
		}
	}
	return number, buffer[headerSize:end]
}

func (f File) offset(n int64) int64 { return n % int64(f.Slots) * int64(f.SlotSize) }

func (f File) domain(n int64) string {
	return seal.Domain("history", filepath.Base(f.Path), strconv.FormatInt(n, 10))
}
