package restic

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"iter"

	"golang.org/x/sys/unix"

	"skep/exec/restic/repofile"
)

const (
	keySize     = 16
	entrySize   = keySize + 4*4
	pageEntries = 1 << 15
)

// blobKey is the first half of a blob's ID, inverted for a tree. A blob that is read is still
// verified against its whole ID.
type blobKey [keySize]byte

func keyOf(kind repofile.BlobType, id repofile.ID) blobKey {
	key := blobKey(id[:keySize])
	if kind == repofile.Tree {
		for i := range key {
			key[i] = ^key[i]
		}
	}
	return key
}

// place is where a blob is. Its pack is a position in index.packs.
type place struct{ pack, offset, length, uncompressed uint32 }

func placeOf(b repofile.Blob, pack uint32) place {
	return place{pack, b.Offset, b.Length, b.Uncompressed}
}

func (p place) blob(kind repofile.BlobType, id repofile.ID) repofile.Blob {
	return repofile.Blob{ID: id, Type: kind, Offset: p.offset, Length: p.length, Uncompressed: p.uncompressed}
}

// table maps blobs to their places, in about 40 bytes for each. The entries are in mapped pages,
// because the garbage collector would let the heap grow by their size again.
type table struct {
	pages [][]byte
	count uint32
	// slots is a hash table with linear probing. A slot has an entry's number plus one, or 0.
	slots []uint32
	seed  maphash.Seed
}

func newTable() *table { return &table{slots: make([]uint32, 1024), seed: maphash.MakeSeed()} }

func (t *table) free() {
	for _, page := range t.pages {
		_ = unix.Munmap(page)
	}
	t.pages = nil
}

func (t *table) entry(n uint32) []byte {
	return t.pages[n/pageEntries][n%pageEntries*entrySize:][:entrySize]
}

func (t *table) firstSlot(key []byte) int {
	return int(maphash.Bytes(t.seed, key) % uint64(len(t.slots)))
}

// add keeps the places that the blob already has.
func (t *table) add(key blobKey, p place) error {
	if t.count%pageEntries == 0 {
		page, err := unix.Mmap(-1, 0, pageEntries*entrySize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
		if err != nil {
			return fmt.Errorf("allocate the index: %w", err)
		}
		t.pages = append(t.pages, page)
	}
	entry := t.entry(t.count)
	copy(entry, key[:])
	for i, field := range [...]uint32{p.pack, p.offset, p.length, p.uncompressed} {
		binary.NativeEndian.PutUint32(entry[keySize+4*i:], field)
	}
	if int(t.count) > len(t.slots)/4*3 {
		t.slots = make([]uint32, 2*len(t.slots))
		for n := range t.count {
			t.link(n)
		}
	}
	t.link(t.count)
	t.count++
	return nil
}

func (t *table) link(n uint32) {
	slot := t.firstSlot(t.entry(n)[:keySize])
	for t.slots[slot] != 0 {
		slot = (slot + 1) % len(t.slots)
	}
	t.slots[slot] = n + 1
}

func (t *table) places(key blobKey) iter.Seq[place] {
	return func(yield func(place) bool) {
		for slot := t.firstSlot(key[:]); t.slots[slot] != 0; slot = (slot + 1) % len(t.slots) {
			entry := t.entry(t.slots[slot] - 1)
			field := func(i int) uint32 { return binary.NativeEndian.Uint32(entry[keySize+4*i:]) }
			if blobKey(entry) == key && !yield(place{field(0), field(1), field(2), field(3)}) {
				return
			}
		}
	}
}

func (t *table) find(key blobKey) (place, bool) {
	for p := range t.places(key) {
		return p, true
	}
	return place{}, false
}
