package logstream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"skep/appliance/wire"
	"skep/exec/logline"
	"skep/store/object"
)

// maxFrame is the maximum size of a frame's value in bytes. A line's text has at most 16 KiB.
const maxFrame = 64 << 10

// frame is a part of the response: the length as four bytes in big endian, and then the
// value. A frame without a value is a keepalive.
type frame struct {
	Line *logline.Line
	// End marks the last frame. If it is missing, the log was broken off.
	End bool
	// Err is the error that ended the log, if there was one.
	Err *wire.Error
}

func (f *frame) check() error {
	if (f.Line != nil) == f.End || f.Err != nil && !f.End {
		return errors.New("frame is neither a log line nor an end marker")
	}
	return nil
}

// appendFrame appends f to b. A nil frame is a keepalive.
func appendFrame(b []byte, f *frame) ([]byte, error) {
	if f == nil {
		return append(b, 0, 0, 0, 0), nil
	}
	value, err := wire.Encode(f)
	if err != nil {
		return nil, fmt.Errorf("encode frame: %w", err)
	}
	if len(value) > maxFrame {
		return nil, fmt.Errorf("encode frame: it has %d bytes, more than %d", len(value), maxFrame)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(value)))
	return append(b, value...), nil
}

// errDecode is the error for a frame that is complete but not valid. The next frame can be
// read.
var errDecode = errors.New("decode frame")

// readFrame returns the next frame, or nil for a keepalive, and its size in bytes. It reads
// the value into buf, which has a length of [maxFrame].
func readFrame(r io.Reader, buf []byte) (f *frame, size int, err error) {
	var head [4]byte
	if _, err = io.ReadFull(r, head[:]); err != nil {
		return nil, 0, fmt.Errorf("read frame: %w", err)
	}
	n := binary.BigEndian.Uint32(head[:])
	switch {
	case n == 0:
		return nil, len(head), nil
	case n > maxFrame:
		return nil, 0, fmt.Errorf("read frame: it has %d bytes, more than %d", n, maxFrame)
	}
	if _, err = io.ReadFull(r, buf[:n]); err != nil {
		return nil, 0, fmt.Errorf("read frame: %w", err)
	}
	f = new(frame)
	err = object.Decode(buf[:n], f)
	if err == nil {
		err = f.check()
	}
	if err != nil {
		return nil, len(head) + int(n), fmt.Errorf("%w: %w", errDecode, err)
	}
	return f, len(head) + int(n), nil
}
