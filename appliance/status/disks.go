package status

import (
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/sys/mountinfo"

	"skep/admin/problems"
	"skep/store/labelspec"
	"skep/store/pace"
)

// A disk that fails, hangs or turns read-only must be reported, and the leader must stop relying on the volumes on
// it. This file has the loop that watches the node's disks. Each pass, a look, finds the mounts with the node's data
// (disks_mounts.go), lets each one's diskHealth judge the last probe (disks_health.go), and starts the next
// (disks_probe.go). Failures reach the managers as engine labels in the node's description.

// diskInterval is the time between two looks at the disks.
const diskInterval = 3 * time.Second

// Disks watches the file systems that have a node's data.
//
// Its loop reads only /proc and /sys. Whatever touches a disk runs in a goroutine that the loop does not
// wait for, at most one for each disk.
type Disks struct {
	// DataDir is the data directory. Further are the mount points of the OS image's additional disks.
	DataDir string
	Further []string
	// Expected knows the disks of earlier boots.
	Expected *Expected
	// Folders returns the paths of the machine that containers will mount again after a boot.
	Folders func() []string
	// IsLow reports whether there is little room for images, given its previous answer.
	IsLow func(was bool) bool
	// Changed is called when the result of [Disks.Describe] has changed.
	Changed func()
	Logger  *slog.Logger

	mu      sync.Mutex
	watched []*watchedDisk    // guarded by mu; the one with the data directory is the first
	labels  map[string]string // guarded by mu
	low     atomic.Bool
}

// watchedDisk is one mount. Its fields are guarded by the mutex of [Disks].
type watchedDisk struct {
	mounted
	health *diskHealth
	// writable is set once the mount has been seen without the option ro.
	writable bool
	errors   recordedErrors
	room     *LastKnown[problems.Disk]
}

// Run watches until ctx ends.
func (w *Disks) Run(ctx context.Context) error {
	dirs := new(LastKnown[[]dataDir])
	expected := new(LastKnown[struct{}])
	for {
		expected.Get(func() struct{} {
			w.Expected.look(w.Folders())
			w.low.Store(w.IsLow(w.low.Load()))
			return struct{}{}
		})
		// A link among the directories may lead to a disk that hangs.
		w.look(ctx, dirs.Get(func() []dataDir { return dataDirs(w.DataDir, w.Further) }))
		if _, returned := w.Expected.state(); returned {
			return ErrVolumesReturned
		}
		if err := pace.Pause(ctx, diskInterval); err != nil {
			return err
		}
	}
}

func (w *Disks) look(ctx context.Context, dirs []dataDir) {
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil || len(dirs) == 0 {
		return // the node knows no more than before
	}
	w.mu.Lock()
	w.follow(mountsOf(dirs, mounts), mounts)
	for _, d := range w.watched {
		before := d.health.failure
		w.examine(d)
		if after := d.health.failure; after != "" && before == "" {
			w.Logger.ErrorContext(ctx, "a disk has failed", "path", d.disk.Path, "failure", string(after), "cause", d.health.cause)
		} else if after == "" && before != "" {
			w.Logger.InfoContext(ctx, "a disk works again", "path", d.disk.Path)
		}
	}
	labels := w.currentLabels()
	changed := !maps.Equal(labels, w.labels)
	w.labels = labels
	w.mu.Unlock()
	if changed {
		w.Changed()
	}
}

// follow updates the list of watched disks. found are the mounts with the node's data, and all are all mounts of the
// machine. A disk that is no longer mounted stays in the list: otherwise the empty directory beneath its mount point
// would pass for a healthy disk.
func (w *Disks) follow(found []mounted, all []*mountinfo.Info) {
	var next []*watchedDisk
	for _, m := range found {
		d := &watchedDisk{health: new(diskHealth)}
		if i := slices.IndexFunc(w.watched, func(o *watchedDisk) bool { return o.point == m.point }); i >= 0 {
			d = w.watched[i]
		}
		if d.id != m.id || d.device != m.device {
			// It is a new mount, so drop the probes and readings that may still hang on the former one. A
			// failure is kept until a probe of the new mount succeeds.
			d.health = &diskHealth{failure: d.health.failure, cause: d.health.cause}
			d.room = new(LastKnown[problems.Disk])
		}
		d.mounted = m
		next = append(next, d)
	}
	for _, d := range w.watched {
		stillMounted := slices.ContainsFunc(all, func(m *mountinfo.Info) bool { return m.Mountpoint == d.point })
		if !stillMounted && !d.health.removed {
			d.id = notMounted
			next = append(next, d)
		}
	}
	w.watched = next
}

// examine judges a disk by its last probe, and begins the next.
func (w *Disks) examine(d *watchedDisk) {
	device := d.readDevice()
	d.errors = readErrors(device.name)
	d.writable = d.writable || !d.readOnly
	seen := sight{unmounted: d.id == notMounted, device: device, errors: d.errors.count, onlyRead: d.onlyRead()}
	begin, write := d.health.look(seen)
	if !begin {
		return
	}
	disk, health := d.disk, d.health
	go func() { // ends when the disk answers
		result := probe(disk.Path, write, seen.onlyRead)
		if disk.Volume != "" && result.missing {
			result = probeResult{removed: true}
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		health.result = &result
	}()
}

// onlyRead reports whether a disk is meant to be read-only: it is a volume's, and was mounted that way.
// The kernel changes only the file system's own option when it gives up writing.
func (d *watchedDisk) onlyRead() bool { return d.disk.Volume != "" && !d.writable }

// states returns the disks without their sizes and free space. The caller holds the mutex.
func (w *Disks) states() (all []problems.Disk) {
	for _, d := range w.watched {
		s := d.disk
		s.Failure = d.health.failure
		s.Cause = d.health.cause
		s.Errors = d.errors.count
		s.FirstError = d.errors.first
		s.OnlyFolders = w.onlyForBindMounts(s)
		all = append(all, s)
	}
	for _, gone := range w.Expected.failed() {
		if i := slices.IndexFunc(all, func(d problems.Disk) bool { return d.Path == gone.Path }); i < 0 {
			all = append(all, gone)
		} else if all[i].Failure != "" {
			all[i].Cause = gone.Cause
		}
	}
	return all
}

// List returns the disks with their current free space. It does not wait for one that hangs.
func (w *Disks) List() []problems.Disk {
	w.mu.Lock()
	all := w.states()
	rooms := map[int]*LastKnown[problems.Disk]{}
	counted := map[uint64]bool{}
	for i, d := range w.watched {
		if counted[d.device] {
			all[i].Errors = 0 // it is another mount of the same file system
		} else if d.id != notMounted && !d.onlyRead() {
			counted[d.device] = true
			rooms[i] = d.room
		}
	}
	w.mu.Unlock()
	if len(all) == 0 {
		return []problems.Disk{Disk(w.DataDir)} // there has been no look yet
	}
	var wg sync.WaitGroup
	for i, room := range rooms {
		d, path := &all[i], all[i].Path
		wg.Go(func() {
			r := room.Get(func() problems.Disk { return Disk(path) })
			d.Free, d.Size = r.Free, r.Size
			d.FreeFiles, d.Files = r.FreeFiles, r.Files
		})
	}
	wg.Wait()
	return all
}

// Describe returns the node's description with the engine labels by which the managers learn of failed and low disks.
func (w *Disks) Describe(d swarm.NodeDescription) swarm.NodeDescription {
	w.mu.Lock()
	defer w.mu.Unlock()
	labels := map[string]string{}
	maps.Copy(labels, d.Engine.Labels)
	delete(labels, labelspec.FailedDisk) // the node file cannot make a disk fail
	delete(labels, labelspec.FailedVolumes)
	delete(labels, labelspec.LowDisk)
	maps.Copy(labels, w.currentLabels()) // also before the first look
	d.Engine.Labels = labels
	return d
}

// currentLabels returns the labels for the disks' present states. The caller holds the mutex.
func (w *Disks) currentLabels() map[string]string {
	labels := labelsOf(slices.DeleteFunc(w.states(), func(d problems.Disk) bool { return d.OnlyFolders }))
	if w.low.Load() {
		labels[labelspec.LowDisk] = "true"
	}
	return labels
}

// onlyForBindMounts reports whether a disk has no part of the data directory. Its failure is a problem, but
// no reason to keep volumes and their copies from the node.
func (w *Disks) onlyForBindMounts(d problems.Disk) bool {
	return slices.Contains(w.Further, d.Path) && !strings.HasPrefix(d.Path+"/", filepath.Clean(w.DataDir)+"/")
}

// labelsOf returns the engine labels that name the failed disks, and the volumes on them.
func labelsOf(disks []problems.Disk) map[string]string {
	const maxNamed = 3
	var failures, volumes []string
	for _, d := range disks {
		if d.Failure == "" {
			continue
		}
		failures = append(failures, d.Failed())
		if d.Volumes {
			volumes = append(volumes, labelspec.AllVolumes)
		} else if d.Volume != "" {
			volumes = append(volumes, d.Volume)
		}
	}
	labels := map[string]string{}
	if len(failures) > 0 {
		labels[labelspec.FailedDisk] = strings.Join(failures[:min(len(failures), maxNamed)], ", and ")
	}
	if slices.Contains(volumes, labelspec.AllVolumes) {
		labels[labelspec.FailedVolumes] = labelspec.AllVolumes
	} else if len(volumes) > 0 {
		labels[labelspec.FailedVolumes] = strings.Join(volumes, " ")
	}
	return labels
}
