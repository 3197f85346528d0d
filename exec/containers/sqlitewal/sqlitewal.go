// Package sqlitewal checkpoints a SQLite write-ahead log: it writes the log's transactions to the database, as SQLite
// does when its last connection closes (https://www.sqlite.org/fileformat2.html#walformat).
//
// It does not lock the database. The caller must ensure that the program that wrote the log has exited.
package sqlitewal

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"

	"golang.org/x/sys/unix"
)

const (
	headerSize      = 32
	frameHeaderSize = 24
	// The last bit of magic is set if the checksums read big-endian words.
	magic   = 0x377f0682
	version = 3007000
)

// committed is what the finished transactions in a log have written.
type committed struct {
	pageSize int64
	// pages is the size of the database after the last one, or 0 if there is none.
	pages int64
	// offsets has the position in the log of each page's last version, by its number from 1.
	offsets map[int64]int64
}

// Merge writes the committed transactions of a log to db, and syncs it. It changes nothing if log is not a valid
// write-ahead log. After an interruption it can be called again.
func Merge(db *os.File, log io.ReaderAt) error {
	c, err := read(bufio.NewReader(io.NewSectionReader(log, 0, 1<<62)))
	if err != nil || c.pages == 0 {
		return err
	}
	// Reserve the space first. A disk that fills up halfway would leave a mix of old and new pages.
	size := c.pages * c.pageSize
	if err = unix.Fallocate(int(db.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("allocate disk space for the database: %w", err)
	}
	page := make([]byte, c.pageSize)
	for number, offset := range c.offsets {
		if number > c.pages {
			continue // a later transaction has made the database smaller
		}
		if _, err = log.ReadAt(page, offset); err != nil {
			return err
		}
		if _, err = db.WriteAt(page, (number-1)*c.pageSize); err != nil {
			return err
		}
	}
	return errors.Join(db.Truncate(size), db.Sync())
}

// read parses a log, which is a header followed by frames of one page each. It stops at the first frame that is
// incomplete, or is left over from before SQLite last restarted the log.
func read(log io.Reader) (committed, error) {
	header := make([]byte, headerSize)
	if _, err := io.ReadFull(log, header); err != nil {
		return committed{}, unlessEnd(err)
	}
	// The header has 8 words: magic, version, page size, a sequence number, two salts and two checksums.
	word := binary.BigEndian.Uint32
	c := committed{pageSize: int64(word(header[8:])), offsets: map[int64]int64{}}
	sum := checksum{order: binary.LittleEndian}
	if word(header)&1 != 0 {
		sum.order = binary.BigEndian
	}
	sum.add(header[:24])
	validPages := c.pageSize >= 512 && c.pageSize <= 65536 && c.pageSize&(c.pageSize-1) == 0
	if word(header)&^1 != magic || word(header[4:]) != version || !validPages || !sum.equals(header[24:]) {
		return committed{}, nil
	}
	frame := make([]byte, frameHeaderSize+c.pageSize)
	unfinished := map[int64]int64{}
	for offset := int64(headerSize); ; offset += int64(len(frame)) {
		if _, err := io.ReadFull(log, frame); err != nil {
			return c, unlessEnd(err)
		}
		// A frame's header has 6 words: page number, size of the database, two salts and two checksums.
		sum.add(frame[:8])
		sum.add(frame[frameHeaderSize:])
		number := int64(word(frame))
		sameSalt := bytes.Equal(frame[8:16], header[16:24])
		if number == 0 || !sameSalt || !sum.equals(frame[16:]) {
			return c, nil
		}
		unfinished[number] = offset + frameHeaderSize
		// Only the last frame of a transaction has the size of the database.
		if pages := int64(word(frame[4:])); pages != 0 {
			c.pages = pages
			maps.Copy(c.offsets, unfinished)
			clear(unfinished)
		}
	}
}

func unlessEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// checksum runs over the header and all frames.
type checksum struct {
	order         binary.ByteOrder
	first, second uint32
}

func (s *checksum) add(data []byte) {
	for ; len(data) > 0; data = data[8:] {
		s.first += s.order.Uint32(data) + s.second
		s.second += s.order.Uint32(data[4:]) + s.first
	}
}

func (s *checksum) equals(stored []byte) bool {
	return s.first == binary.BigEndian.Uint32(stored) && s.second == binary.BigEndian.Uint32(stored[4:])
}
