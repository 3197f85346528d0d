package volumehost

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/exec/room"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

// A backup copies the files that change to a mirror on the same disk. A database grows slowly, and would outgrow that
// space in some night. So the node measures how much of each volume keeps changing, and reports a shortage in advance.

const (
	// churnEvery is the least time between two measurements. Large trees are measured less often, so that the walks take
	// at most one part in churnRest of the time.
	churnEvery = 5 * time.Second
	churnRest  = 100
)

// MirrorShortage describes a volume whose changing files will not fit in its mirror, or soon will not.
type MirrorShortage struct {
	Volume string
	// Changing is the size of those files, with those of the task's other volumes. Available is the space for them.
	Changing, Available int64
	// Inodes is set if they count inodes instead. The mirror needs one for every file.
	Inodes bool
}

// churn watches the homes whose files are backed up.
type churn struct {
	mu sync.Mutex
	// watched has their IDs, as the leader has last named them.
	watched []string
	// shortages is the result of the last measurement, by the volume's ID. next is when another may begin.
	shortages map[string]MirrorShortage
	next      time.Time
	measuring bool
	// files belongs to the measurement that is running.
	files map[string]*treesync.Churn
}

func (c *churn) watch(ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watched = ids
}

// MirrorShortages returns the result of the last measurement, and starts another if that is due.
func (h *Host) MirrorShortages(now time.Time) (all []MirrorShortage) {
	c := &h.churn
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range c.watched {
		if s, ok := c.shortages[id]; ok {
			all = append(all, s)
		}
	}
	if len(c.watched) == 0 || c.measuring || now.Before(c.next) {
		return all
	}
	c.measuring = true
	go func(ids []string) { // ends when it has walked them
		began := time.Now()
		found := h.findShortages(context.Background(), ids, now) //nolint:forbidigo // no request waits for it
		c.mu.Lock()
		defer c.mu.Unlock()
		c.shortages = found
		c.next = now.Add(max(churnEvery, churnRest*time.Since(began)))
		c.measuring = false
	}(c.watched)
	return all
}

func (h *Host) findShortages(ctx context.Context, ids []string, now time.Time) map[string]MirrorShortage {
	space, err := room.Measure(h.volumes.Dir())
	free := max(space.Free-space.Reserve(), 0)
	found := h.inodeShortages(ctx, ids, space)
	anyVolumeFits := fitsWithMargin(space.Used, free)
	if err != nil || anyVolumeFits || treesync.CanClone(h.volumes.Dir()) {
		h.churn.files = nil
		return found
	}
	// Images and earlier states give way to a mirror.
	free += h.disk.owner.LastKnown(h.volumes.Dir()) + h.sizes.spare.Load()
	files, own := map[string]*treesync.Churn{}, map[string]MirrorShortage{}
	var running []volumes.Held
	for _, id := range ids {
		home, ok := h.volumes.Slot(id, volumes.Home)
		if !ok || !slices.ContainsFunc(h.volumes.Visits(home.Name), func(v *volumes.Visit) bool { return v.Runs }) {
			continue // The files of a stopped service need no mirror.
		}
		if files[id] = h.churn.files[id]; files[id] == nil {
			files[id] = new(treesync.Churn)
		}
		changing, _ := files[id].Measure(ctx, home.Data, now)      // A home that has gone has no changing files.
		mirrored, _ := treesync.Measure(ctx, h.volumes.Mirror(id)) // It may have no mirror yet.
		own[id] = MirrorShortage{Changing: changing, Available: mirrored.Size}
		running = append(running, home)
	}
	h.churn.files = files
	for _, home := range running {
		// The volumes of a task need their mirrors at the same time. The one that needs most is named.
		sum, needsMost := MirrorShortage{Volume: home.Name, Available: free}, true
		for _, other := range running {
			if h.sharesContainer(home, other) {
				sum.Changing += own[other.ID].Changing
				sum.Available += own[other.ID].Available
				needsMost = needsMost && own[other.ID].Changing <= own[home.ID].Changing
			}
		}
		if needsMost && !fitsWithMargin(sum.Changing, sum.Available) {
			found[home.ID] = sum
		}
	}
	return found
}

// inodeShortages returns the volumes that have more files than their mirrors can get inodes for, by ID.
func (h *Host) inodeShortages(ctx context.Context, ids []string, space room.Space) map[string]MirrorShortage {
	found := map[string]MirrorShortage{}
	if fitsWithMargin(space.Files-space.FreeFiles, space.FreeFiles) { // also without a limit, where both are 0
		return found
	}
	for _, id := range ids {
		if home, ok := h.volumes.Slot(id, volumes.Home); ok {
			own, _ := treesync.Measure(ctx, home.Data)                 // A home that has gone has no files.
			mirrored, _ := treesync.Measure(ctx, h.volumes.Mirror(id)) // It may have no mirror yet.
			if available := space.FreeFiles + mirrored.Files; !fitsWithMargin(own.Files, available) {
				found[id] = MirrorShortage{Volume: home.Name, Changing: own.Files, Available: available, Inodes: true}
			}
		}
	}
	return found
}

// fitsWithMargin reports whether files still fit once they have grown by a tenth, which also takes that from the space.
func fitsWithMargin(size, space int64) bool { return size+size/5 <= space }

func (h *Host) sharesContainer(a, b volumes.Held) bool {
	return slices.ContainsFunc(h.volumes.Visits(a.Name), func(v *volumes.Visit) bool {
		_, mountsBoth := v.Writes[b.Name]
		return v.Runs && mountsBoth
	})
}
