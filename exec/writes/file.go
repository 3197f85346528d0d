package writes

import (
	"math"
	"math/bits"
	"os"
	"slices"
	"time"

	"skep/exec/fstree"
)

const (
	// grain is the unit of ranges. A write of whole pages does not have to read them first.
	grain = 4096
	// maxRanges bounds the memory for one file. With more, it is compared.
	maxRanges = 1 << 19
	// landing is the least time for which a change is looked for after the kernel has announced it.
	landing = 15 * time.Second
	// directLife is the least time for which the end of a direct write is awaited.
	directLife = 2 * time.Minute
)

// Changes is what may have happened to a file. The reader also has to read what the file has grown by.
type Changes struct {
	// Written has new data, and Suspect may have.
	Written, Suspect fstree.Ranges
	// Mapped says that the file has to be cleaned ([fstree.Node.Clean]) before it is read.
	Mapped bool
	// Pending is where a write may be under way. A later Take names it.
	Pending fstree.Ranges
}

// File follows the writes to one file for one reader.
type File struct {
	tracer *Tracer
	inode  uint64

	// The rest is guarded by the tracer's lock.

	// began is the time from which this file's events are complete, unless the tracer has had a gap since.
	began time.Time
	// known is when the reader last knew all of the file.
	known time.Time
	// heard is nil until the first event. Most large files never have one.
	heard *heard
}

// heard is the events of a file.
type heard struct {
	written, suspect fstree.Heap
	// announced has the changes whose end no event reports, and direct the others.
	announced, direct recent
	// ended has the direct writes and reads that have ended. The event does not say which it was.
	ended fstree.Heap
	// folios has the first pages of the folios that became dirty, and loose those that the last Take has named.
	folios map[int64]bool
	loose  fstree.Ranges
	// emptied says that ext4 has dropped all blocks. It also does so when the inode leaves the cache, so that counts
	// only for a file that has ever been cut.
	emptied, cut bool
}

// Follow begins to follow a file. The first Take names all of it.
func (t *Tracer) Follow(inode uint64) *File {
	f := &File{tracer: t, inode: inode}
	t.drained(func() {
		f.restart()
		t.files[inode] = append(t.files[inode], f)
	})
	return f
}

// Close ends the following.
func (f *File) Close() {
	t := f.tracer
	t.drained(func() {
		if t.files[f.inode] = slices.DeleteFunc(t.files[f.inode], func(other *File) bool { return other == f }); len(t.files[f.inode]) == 0 {
			delete(t.files, f.inode)
		}
	})
}

func (f *File) restart() { f.began, f.known = f.tracer.now(), time.Time{} }

// completeSince returns the time from which no event is missing.
func (f *File) completeSince() time.Time {
	if f.began.After(f.tracer.since) {
		return f.began
	}
	return f.tracer.since
}

// Known says that the reader had the content that the file had at a time, when no page was dirty and no write under
// way. If no event is missing since, the file need not be compared.
func (f *File) Known(at time.Time) {
	f.tracer.drained(func() {
		if at.After(f.known) {
			f.known = at
		}
	})
}

func (f *File) hear(what meaning, a, b int64) {
	if f.heard == nil {
		f.heard = &heard{}
	}
	t, h := f.tracer, f.heard
	switch what {
	case wrote:
		h.written.Add(grains(a, b))
	case willChange:
		h.announce(t.now(), a, b)
	case beginsDirect:
		if t.hearsEnds {
			h.written.Add(grains(a, b)) // The end may have been heard first, from another processor.
			h.direct.fresh.Add(grains(a, b))
		} else {
			h.announce(t.now(), a, b)
		}
	case endsDirect:
		// The kernel gives no length for the beginning of a write at offset 0.
		if unannounced := a == b || t.now().Sub(f.completeSince()) < landing; unannounced {
			h.suspect.Add(grains(a-b, b))
		}
		if !h.direct.empty() {
			h.ended.Add(grains(a-b, b))
		}
	case dirtied:
		if h.folios == nil {
			h.folios = map[int64]bool{}
		}
		h.folios[a] = true
	case unmapped:
		if a == 0 && b == math.MaxUint32 {
			h.emptied = true
		} else {
			h.suspect.Add(grains((a-1)*t.blockSize, (b+1)*t.blockSize)) // A truncation zeroes the end of the block before.
		}
	case cuts:
		h.cut = true
	case freed:
		f.restart()
	}
	if h.size() > maxRanges {
		f.heard = &heard{cut: h.cut}
		f.restart()
	}
}

// grains returns the bounds of the whole grains that have a range.
func grains(offset, length int64) (from, to int64) {
	if length <= 0 {
		return 0, 0
	}
	const limit = 1 << 60
	return max(offset, 0) &^ (grain - 1), (min(offset, limit) + min(length, limit) + grain - 1) &^ (grain - 1)
}

func (h *heard) size() int {
	return h.written.Len() + h.suspect.Len() + h.announced.fresh.Len() + h.direct.fresh.Len() + h.ended.Len() + len(h.folios)
}

func (h *heard) announce(now time.Time, offset, length int64) {
	h.land(now)
	h.announced.fresh.Add(grains(offset, length))
}

// land has the changes that were announced long ago compared one last time.
func (h *heard) land(now time.Time) {
	for _, r := range h.announced.expire(now, landing) {
		h.suspect.Add(r.From, r.To)
	}
}

// Take returns what has changed since the last call. cleans says that the reader will obey [Changes.Mapped]. Otherwise
// the next call names those ranges again.
func (f *File) Take(cleans bool) (c Changes) {
	t := f.tracer
	t.drained(func() {
		now, mapped := t.now(), t.mapped[f.inode]
		if f.heard != nil {
			c = f.heard.take(now, mapped, cleans)
		}
		complete := f.completeSince()
		if !t.since.IsZero() && f.known.After(complete) {
			return
		}
		c.Suspect, c.Mapped = fstree.Between(0, fstree.End), c.Mapped || mapped
		staysDirty := mapped && !cleans
		// Such a kernel says nothing at all of a direct write that was under way when the events began.
		mayBeWriting := !t.hearsEnds && now.Sub(complete) < fstree.Margin
		if !staysDirty && !mayBeWriting {
			f.known = now
		}
	})
	return c
}

func (h *heard) take(now time.Time, mapped, cleans bool) Changes {
	if h.emptied && h.cut {
		h.emptied = false
		h.suspect.Add(0, fstree.End)
	}
	c := Changes{Pending: h.direct.all()}
	c.Written = h.written.Take().With(c.Pending.Within(h.ended.Take()))
	h.direct.expire(now, directLife)
	h.land(now)
	announced := h.announced.all()
	c.Pending = c.Pending.With(announced)

	// The event comes just before the kernel marks the folio as dirty, so a cleaning right after it may miss the
	// folio. Each is therefore named for two cleanings.
	fresh := h.takeFolios(c.Written, mapped)
	loose := h.loose.With(fresh)
	if h.loose = loose; cleans {
		h.loose = fresh
	}
	c.Suspect, c.Mapped = h.suspect.Take().With(announced).With(loose), len(loose) > 0
	return c
}

// takeFolios returns the dirty folios that may change without another event: all of a mapped file, and of another file
// those that no write explains.
func (h *heard) takeFolios(written fstree.Ranges, mapped bool) fstree.Ranges {
	page := int64(os.Getpagesize())
	largest := page / 8 // the pages of one page table
	var loose fstree.Heap
	for first := range h.folios {
		// The event has no size, but a folio is aligned to its size.
		pages := int64(1) << bits.TrailingZeros64(uint64(first|largest))
		if from, to := first*page, (first+pages)*page; mapped || len(written.Within(fstree.Between(from, to))) == 0 {
			loose.Add(from, to)
		}
	}
	h.folios = nil
	return loose.Take()
}

// recent is a set that forgets. It has two generations.
type recent struct {
	fresh      fstree.Heap
	young, old fstree.Ranges
	// turned is when the young generation began.
	turned time.Time
}

func (r *recent) empty() bool { return r.fresh.Len()+len(r.young)+len(r.old) == 0 }

func (r *recent) all() fstree.Ranges {
	r.young = r.young.With(r.fresh.Take())
	return r.young.With(r.old)
}

// expire removes and returns ranges that are older than life.
func (r *recent) expire(now time.Time, life time.Duration) (expired fstree.Ranges) {
	if now.Sub(r.turned) >= life {
		expired = r.old
		*r = recent{old: r.young.With(r.fresh.Take()), turned: now}
	}
	return expired
}
