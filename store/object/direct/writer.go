// Package direct writes and reads CBOR without reflection, for the types that a large swarm
// has millions of: tasks and commands.
//
// The general codec of package object defines the format. A [Writer] must give its bytes. A
// [Reader] accepts only fields in that order, and has no errors of its own: what it does not
// accept goes to the general decoder.
package direct

import (
	"encoding/binary"
	"math"
	"time"
)

// The major types and simple values of RFC 8949.
const (
	majorUint     = 0 << 5
	majorNegative = 1 << 5
	majorBytes    = 2 << 5
	majorText     = 3 << 5
	majorList     = 4 << 5
	majorMap      = 5 << 5
	valueTrue     = 0xf5
	valueNull     = 0xf6
	// small is the first number that does not fit into the initial byte.
	small = 24
)

// Writer is encoded data. Its methods append to it.
type Writer []byte

func (w *Writer) head(major byte, n uint64) {
	switch {
	case n < small:
		*w = append(*w, major|byte(n))
	case n <= math.MaxUint8:
		*w = append(*w, major|small, byte(n))
	case n <= math.MaxUint16:
		*w = binary.BigEndian.AppendUint16(append(*w, major|(small+1)), uint16(n))
	case n <= math.MaxUint32:
		*w = binary.BigEndian.AppendUint32(append(*w, major|(small+2)), uint32(n))
	default:
		*w = binary.BigEndian.AppendUint64(append(*w, major|(small+3)), n)
	}
}

// Struct begins a struct of up to 23 fields. Number and Name need the position that it returns.
func (w *Writer) Struct() (at int) {
	*w = append(*w, majorMap)
	return len(*w) - 1
}

// Number begins a field whose key is a number below 24. These come first, in ascending order.
func (w *Writer) Number(at int, key byte) *Writer {
	(*w)[at]++
	*w = append(*w, key)
	return w
}

// Name begins a field with a name. The order is by length, then by bytes.
func (w *Writer) Name(at int, key string) *Writer {
	(*w)[at]++
	w.Text(key)
	return w
}

// OptionalText writes a field with a name, unless s is empty.
func (w *Writer) OptionalText(at int, key, s string) {
	if s != "" {
		w.Name(at, key).Text(s)
	}
}

// OptionalUint writes a field with a name, unless n is 0.
func (w *Writer) OptionalUint(at int, key string, n uint64) {
	if n != 0 {
		w.Name(at, key).Uint(n)
	}
}

// List begins a list of n values.
func (w *Writer) List(n int) { w.head(majorList, uint64(n)) }

// Uint writes a number.
func (w *Writer) Uint(n uint64) { w.head(majorUint, n) }

// Int writes a number that may be negative.
func (w *Writer) Int(n int64) {
	if n < 0 {
		w.head(majorNegative, uint64(^n))
		return
	}
	w.Uint(uint64(n))
}

// True writes that value.
func (w *Writer) True() { *w = append(*w, valueTrue) }

// Text writes a string.
func (w *Writer) Text(s string) {
	w.head(majorText, uint64(len(s)))
	*w = append(*w, s...)
}

// Bytes writes a byte string.
func (w *Writer) Bytes(b []byte) {
	w.head(majorBytes, uint64(len(b)))
	*w = append(*w, b...)
}

// Time writes a time in RFC 3339, or null for the zero time.
func (w *Writer) Time(t time.Time) {
	if t.IsZero() {
		*w = append(*w, valueNull)
		return
	}
	text := t.UTC().AppendFormat(make([]byte, 0, len(time.RFC3339Nano)), time.RFC3339Nano)
	w.head(majorText, uint64(len(text)))
	*w = append(*w, text...)
}
