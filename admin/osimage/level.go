package osimage

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"

	"github.com/klauspost/compress/zstd"
)

// A manager must not start a system whose program is too old for the swarm's state. Nothing outside that program says
// which format level it reads: a flashed system has no manifest, and an update's version is any text. The program
// itself does, in every release, because the tags of the stored types' fields are in the binary.

// untagged is the level of the releases that have no such tag.
const untagged = 2

// levelTag matches the tag of a field that is new in a level: see Format in store/object.
var levelTag = regexp.MustCompile(`omitempty" format:"(\d{1,3})"`)

// LevelOf returns the highest format level that the program in an initramfs reads. It stops looking at enough.
func LevelOf(initramfs io.Reader, enough uint) (uint, error) {
	r := bufio.NewReader(initramfs)
	if err := skipMicrocode(r); err != nil {
		return 0, err
	}
	var level uint
	scan := func(program io.Reader) error {
		found, err := levelOfProgram(program, enough)
		level = max(level, found)
		return err
	}
	err := decompressed(r, func(archive io.Reader) error {
		return eachMember(archive, func(name string, content io.Reader) error {
			switch name {
			case "init": // the program, or the small one that unpacks it
				return scan(content)
			case "init.zst":
				return decompressed(content, scan)
			}
			return nil
		})
	})
	if err == nil && level == 0 {
		err = errors.New("the initramfs does not contain the Skep binary")
	}
	return level, err
}

func levelOfProgram(program io.Reader, enough uint) (uint, error) {
	const window, overlap = 1 << 20, 64 // a tag is shorter than the overlap
	r := bufio.NewReaderSize(program, window)
	level := uint(untagged)
	for level < enough {
		text, err := r.Peek(window)
		for _, tag := range levelTag.FindAllSubmatch(text, -1) {
			n, _ := strconv.Atoi(string(tag[1])) // these are digits
			level = max(level, uint(n))
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return 0, err
		}
		_, _ = r.Discard(window - overlap) // from the buffer
	}
	return level, nil
}

func decompressed(packed io.Reader, do func(io.Reader) error) error {
	r, err := zstd.NewReader(packed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	if err != nil {
		return err
	}
	defer r.Close()
	return do(r)
}

// cpioMagic begins each member of an archive in the form "newc".
const cpioMagic = "070701"

// skipMicrocode skips the uncompressed archive that may come first, and the zeros after it.
func skipMicrocode(r *bufio.Reader) error {
	for {
		start, err := r.Peek(len(cpioMagic))
		switch {
		case err != nil:
		case string(start) == cpioMagic:
			err = eachMember(r, func(string, io.Reader) error { return nil })
		case start[0] == 0:
			_, err = r.Discard(1)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// eachMember calls do for the members of a cpio archive. Names and contents are padded to multiples of four bytes.
func eachMember(r io.Reader, do func(name string, content io.Reader) error) error {
	const headerSize, sizeAt, nameSizeAt, digits = 110, 54, 94, 8
	header := make([]byte, headerSize)
	for {
		if _, err := io.ReadFull(r, header); err != nil {
			return fmt.Errorf("read cpio archive: %w", err)
		}
		size, sizeErr := strconv.ParseUint(string(header[sizeAt:][:digits]), 16, 32)
		nameSize, nameErr := strconv.ParseUint(string(header[nameSizeAt:][:digits]), 16, 16)
		if !bytes.HasPrefix(header, []byte(cpioMagic)) || errors.Join(sizeErr, nameErr) != nil {
			return errors.New("read cpio archive: a header is damaged")
		}
		padded := make([]byte, nameSize+(-(headerSize+nameSize)&3))
		if _, err := io.ReadFull(r, padded); err != nil {
			return fmt.Errorf("read cpio archive: %w", err)
		}
		name := string(bytes.TrimRight(padded, "\x00"))
		if name == "TRAILER!!!" {
			return nil
		}
		content := &io.LimitedReader{R: r, N: int64(size)}
		if err := do(name, content); err != nil {
			return err
		}
		if _, err := io.CopyN(io.Discard, r, content.N+int64(-size&3)); err != nil {
			return fmt.Errorf("read cpio archive: %w", err)
		}
	}
}
