package direct

import (
	"math"
	"time"
	"unicode/utf8"
)

// maxList is below the general decoder's limit, which so decides on longer lists.
const maxList = 1 << 12

// Reader reads what a [Writer] wrote. After anything else, its methods return zero values and
// Done returns false.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader returns a reader of data.
func NewReader(data []byte) *Reader { return &Reader{rest: data} }

// Done reports whether all data was read and accepted.
func (r *Reader) Done() bool { return !r.failed && len(r.rest) == 0 }

// Need gives up unless ok, which it returns.
func (r *Reader) Need(ok bool) bool {
	if !ok {
		r.rest, r.failed = nil, true
	}
	return ok
}

func (r *Reader) take(n uint64) (b []byte) {
	if r.Need(n <= uint64(len(r.rest))) {
		b, r.rest = r.rest[:n:n], r.rest[n:]
	}
	return b
}

// skip reads the next byte if it is b.
func (r *Reader) skip(b byte) bool {
	if len(r.rest) == 0 || r.rest[0] != b {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

func (r *Reader) head(major byte, most uint64) uint64 {
	if !r.Need(len(r.rest) > 0 && r.rest[0]-major <= small+3) {
		return 0
	}
	n := uint64(r.rest[0] - major)
	r.rest = r.rest[1:]
	if n >= small {
		digits := r.take(1 << (n - small))
		n = 0
		for _, d := range digits {
			n = n<<8 | uint64(d)
		}
	}
	if !r.Need(n <= most) {
		return 0
	}
	return n
}

// Fields are the fields of a struct that are not read yet.
type Fields struct {
	r    *Reader
	left uint64
}

// Struct begins a struct. Ask for each of its fields in their order, then call End.
func (r *Reader) Struct() Fields { return Fields{r, r.head(majorMap, small)} }

// Number reports whether the next field has this key. Its value must then be read.
func (f *Fields) Number(key byte) bool {
	if f.left == 0 || !f.r.skip(key) {
		return false
	}
	f.left--
	return true
}

// Name is Number for a name of up to 23 bytes.
func (f *Fields) Name(key string) bool {
	b := f.r.rest
	if len(b) <= len(key) || string(b[1:1+len(key)]) != key || !f.Number(majorText|byte(len(key))) {
		return false
	}
	f.r.rest = b[1+len(key):]
	return true
}

// End gives up if a field is left.
func (f *Fields) End() { f.r.Need(f.left == 0) }

// List reads a list, each value by read.
func List[T any](r *Reader, read func(*Reader) T) []T {
	all := make([]T, r.head(majorList, uint64(min(maxList, len(r.rest)))))
	for i := range all {
		all[i] = read(r)
	}
	return all
}

// Uint reads a number.
func (r *Reader) Uint() uint64 { return r.head(majorUint, math.MaxUint64) }

// Uint32 reads a number of that size.
func (r *Reader) Uint32() uint32 { return uint32(r.head(majorUint, math.MaxUint32)) }

// Int reads a number that may be negative.
func (r *Reader) Int() int {
	if len(r.rest) > 0 && r.rest[0] >= majorNegative {
		return ^int(r.head(majorNegative, math.MaxInt))
	}
	return int(r.head(majorUint, math.MaxInt))
}

// True reads that value.
func (r *Reader) True() bool { return r.Need(r.skip(valueTrue)) }

// Bytes reads a byte string. The result is a part of the reader's data.
func (r *Reader) Bytes() []byte { return r.take(r.head(majorBytes, math.MaxInt)) }

func (r *Reader) text() []byte { return r.take(r.head(majorText, math.MaxInt)) }

// Text reads a string.
func (r *Reader) Text() string { return r.Word() }

// Word reads a string. If it is one of the usual ones, it takes no memory.
func (r *Reader) Word(usual ...string) string {
	b := r.text()
	for _, s := range usual {
		if string(b) == s {
			return s
		}
	}
	r.Need(utf8.Valid(b))
	return string(b)
}

// Time reads a time.
func (r *Reader) Time() (t time.Time) {
	if !r.skip(valueNull) {
		r.Need(t.UnmarshalText(r.text()) == nil)
	}
	return t
}
