package usage

import (
	"encoding/binary"
	"iter"
	"maps"
	"slices"

	"skep/admin/api"
)

// frame has the rows of all series of one node in one period.
type frame struct {
	// millis is how much of the period was recorded.
	millis uint64
	rows   map[key]row
}

func newFrame() frame { return frame{rows: map[key]row{}} }

// extend adds a later part of the same period.
func (f *frame) extend(later frame) {
	f.millis += later.millis
	for k, r := range later.rows {
		f.rows[k] = f.rows[k].then(r)
	}
}

// encoded is a frame as it is stored and sent. It has its names, so it can be read without any other frame.
//
//	frame = millis row...
//	row   = shared length suffix count (sum peak)...
//
// All numbers are varints. Rows are sorted, and a key is the first shared bytes of the previous one plus its suffix.
type encoded []byte

// maxColumns limits a row that is read, and leaves space for the columns of later versions.
const maxColumns = 64

func (f frame) encode() encoded {
	b := binary.AppendUvarint(nil, f.millis)
	var previous key
	for _, k := range slices.Sorted(maps.Keys(f.rows)) {
		shared := 0
		for shared < min(len(k), len(previous)) && k[shared] == previous[shared] {
			shared++
		}
		b = binary.AppendUvarint(b, uint64(shared))
		b = binary.AppendUvarint(b, uint64(len(k)-shared))
		b = append(b, k[shared:]...)
		r := f.rows[k]
		for len(r) > 0 && r[len(r)-1] == (stat{}) {
			r = r[:len(r)-1]
		}
		b = binary.AppendUvarint(b, uint64(len(r)))
		for _, s := range r {
			b = binary.AppendUvarint(binary.AppendUvarint(b, s.sum), s.peak)
		}
		previous = k
	}
	return b
}

// encodeWithin encodes the frame in at most size bytes. If it has too many series for that, the least busy ones of
// each kind become one, so that the totals stay right.
func (f frame) encodeWithin(size int) encoded {
	b := f.encode()
	if len(b) <= size {
		return b
	}
	var byKind [kindCount]map[key]row
	for k, r := range f.rows {
		if byKind[k.kind()] == nil {
			byKind[k.kind()] = map[key]row{}
		}
		byKind[k.kind()][k] = r
	}
	var ranked [kindCount][]key
	keep := 0
	for k, rows := range byKind {
		ranked[k] = busiestFirst(kind(k), rows)
		keep = max(keep, len(rows))
	}
	for len(b) > size && keep > 0 {
		keep = keep * size / len(b) * 97 / 100
		folded := frame{millis: f.millis, rows: map[key]row{}}
		for _, keys := range ranked {
			for rank, k := range keys {
				into := k
				if rank >= keep {
					into = keyOf(k.kind(), api.OtherSeries)
				}
				folded.rows[into] = folded.rows[into].plus(f.rows[k])
			}
		}
		b = folded.encode()
	}
	return b
}

func (b encoded) millis() uint64 {
	millis, _ := binary.Uvarint(b)
	return millis
}

// rows returns the rows with their keys. Both are valid only until the next iteration, because a query reads hundreds
// of thousands. The frame may come from another node, so reading stops at the first invalid byte. Rows of an unknown
// kind are skipped.
func (b encoded) rows() iter.Seq2[[]byte, row] {
	return func(yield func([]byte, row) bool) {
		rest, valid := b, true
		next := func() uint64 {
			value, size := binary.Uvarint(rest)
			valid = valid && size > 0
			rest = rest[max(size, 0):]
			return value
		}
		next() // millis
		name := make([]byte, 0, 1+maxName)
		stats := make(row, maxColumns)
		for valid && len(rest) > 0 {
			shared := next()
			length := next()
			fits := shared <= uint64(len(name)) && length <= uint64(len(rest)) && shared+length <= 1+maxName
			if !fits || shared+length == 0 {
				return
			}
			name = append(name[:shared], rest[:length]...)
			rest = rest[length:]
			count := next()
			if count > maxColumns {
				return
			}
			for i := range count {
				stats[i].sum = next()
				stats[i].peak = next()
			}
			if valid && kind(name[0]) < kindCount && !yield(name, stats[:count]) {
				return
			}
		}
	}
}

// decode returns the frame with the rows whose key is wanted.
func (b encoded) decode(wanted func(key []byte) bool) frame {
	f := frame{millis: b.millis(), rows: map[key]row{}}
	for k, r := range b.rows() {
		if wanted(k) {
			f.rows[key(k)] = slices.Clone(r)
		}
	}
	return f
}

func everyKey([]byte) bool { return true }
