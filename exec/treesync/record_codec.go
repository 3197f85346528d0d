package treesync

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// encoder appends fields to a body.
type encoder []byte

func (e *encoder) numbers(all ...int64) {
	for _, n := range all {
		*e = binary.AppendVarint(*e, n)
	}
}

func (e *encoder) text(s string) {
	e.numbers(int64(len(s)))
	*e = append(*e, s...)
}

func (e *encoder) stamp(s fstree.Stamp) { e.numbers(int64(s.Inode), s.Ctime.Sec, s.Ctime.Nsec) }

func bit(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// record appends all but Data, which is the rest of the body.
func (e *encoder) record(r *Record) {
	e.numbers(int64(r.Kind), bit(r.Flag), r.Offset, r.Length)
	e.text(string(r.Sum))
	if !r.Kind.hasEntry() {
		return
	}
	f := r.Entry
	e.text(f.Path)
	e.text(f.Link)
	e.text(f.Target)
	e.numbers(int64(f.Mode), int64(f.UID), int64(f.GID), f.Size, f.Used, int64(f.Device), bit(f.Shared))
	e.numbers(f.Atime.Sec, f.Atime.Nsec, f.Mtime.Sec, f.Mtime.Nsec)
	e.stamp(f.Stamp)
	e.stamp(r.Local)
	e.numbers(int64(len(f.Xattrs)))
	for _, x := range f.Xattrs {
		e.text(x.Name)
		e.text(x.Value)
	}
}

// decoder takes fields from a body. After one that is out of its range, all are zero.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) number() int64 {
	n, length := binary.Varint(d.rest)
	if d.bad = d.bad || length <= 0; d.bad {
		return 0
	}
	d.rest = d.rest[length:]
	return n
}

func (d *decoder) upTo(limit int64) int64 {
	n := d.number()
	if d.bad = d.bad || n < 0 || n > limit; d.bad {
		return 0
	}
	return n
}

func (d *decoder) bytes() []byte {
	n := d.upTo(maxBody)
	if d.bad = d.bad || n > int64(len(d.rest)); d.bad {
		return nil
	}
	field := d.rest[:n]
	d.rest = d.rest[n:]
	return field
}

func (d *decoder) time() fstree.Time { return fstree.Time{Sec: d.number(), Nsec: d.upTo(999_999_999)} }

func (d *decoder) stamp() fstree.Stamp {
	return fstree.Stamp{Inode: uint64(d.number()), Ctime: d.time()}
}

// DecodeRecord reads the body of a record.
func DecodeRecord(body []byte) (*Record, error) {
	d := &decoder{rest: body}
	r := &Record{
		Kind: Kind(d.upTo(math.MaxUint8)), Flag: d.upTo(1) == 1,
		Offset: d.upTo(math.MaxInt64), Length: d.upTo(math.MaxInt64), Sum: d.bytes(),
	}
	if r.Kind.hasEntry() {
		r.Entry, r.Local = d.entry(), d.stamp()
		for n := d.upTo(1 << 14); n > 0 && !d.bad; n-- {
			r.Entry.Xattrs = append(r.Entry.Xattrs, fstree.Xattr{Name: string(d.bytes()), Value: string(d.bytes())})
		}
	}
	if d.bad || r.Entry != nil && !valid(r.Entry) {
		return nil, fmt.Errorf("%w: an invalid record of kind %d", ErrRecordDamaged, r.Kind)
	}
	r.Data = d.rest
	return r, nil
}

func (d *decoder) entry() *fstree.Entry {
	const maxID = math.MaxUint32 - 1 // To chown, the highest means "no change".
	return &fstree.Entry{
		Path: string(d.bytes()), Link: string(d.bytes()), Target: string(d.bytes()),
		Mode: uint32(d.upTo(math.MaxUint16)), UID: uint32(d.upTo(maxID)), GID: uint32(d.upTo(maxID)),
		Size: d.upTo(math.MaxInt64), Used: d.upTo(1 << 56), Device: uint64(d.upTo(math.MaxUint32)),
		Shared: d.upTo(1) == 1, Atime: d.time(), Mtime: d.time(), Stamp: d.stamp(),
	}
}

func valid(e *fstree.Entry) bool {
	switch e.Type() {
	case unix.S_IFREG:
	case unix.S_IFDIR, unix.S_IFLNK, unix.S_IFIFO, unix.S_IFSOCK, unix.S_IFCHR, unix.S_IFBLK:
		if e.Size != 0 {
			return false
		}
	default:
		return false
	}
	validNames := fstree.ValidPath(e.Path) && fstree.ValidPath(e.Link) && !strings.Contains(e.Target, "\x00")
	isRoot := e.Path == ""
	hardLinked := e.Link != "" || e.Shared
	if !validNames || e.Used > e.Size {
		return false
	}
	if e.IsDir() {
		return !hardLinked
	}
	return !isRoot
}
