package volumehost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"skep/exec/fstree"
	"skep/exec/restic"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/pace"
)

// A backup of files has three steps, so that it shows one instant and yet needs no second copy of the volume:
//
//  1. While the tasks run, the idle files go straight from the home into a draft in the repository.
//  2. A snapshot copies the other files to the mirror, and confirms in the freeze that the idle ones are unchanged.
//  3. The backup takes the idle files from the draft, and reads the others from the mirror.
//
// Nothing that happens to the home after the freeze can therefore disturb it.

const (
	// draftPasses is the most passes of the first step. Another follows while the last has skipped more than fewBytes,
	// and clearly less than the one before.
	draftPasses = 4
	fewBytes    = 4 << 20
)

// attempt backs up the members that have not failed yet.
func (b *backups) attempt(ctx context.Context, set backupSet) {
	idle := map[string]treesync.Idle{}
	for _, m := range set.working() {
		m.err = b.prepare(ctx, m, idle)
	}
	working := set.working()
	if len(working) == 0 {
		return
	}
	if m := working[0]; m.Dump != "" {
		s, err := b.saveDump(ctx, m.repo, m.home, m.BackupRequest, m.opts)
		m.err = b.noteSaved(m, s, err)
		return
	}
	views, taken, err := b.snapshot(ctx, working, idle, set[0].MaxPause)
	for _, view := range views {
		defer view.Close()
	}
	if err != nil {
		for _, m := range working {
			m.err = err
		}
		return
	}
	anyIsSaved := false
	for _, m := range working {
		if m.Optional && !anyIsSaved {
			continue // Those that are due come first, and have all failed.
		}
		m.opts.Time = taken
		var s restic.Snapshot
		err = views[m.ID].Use(ctx, func(ctx context.Context) (err error) {
			s, err = m.repo.BackupTree(ctx, views[m.ID], m.opts)
			return err
		})
		m.err = b.noteSaved(m, s, err)
		anyIsSaved = anyIsSaved || err == nil
	}
}

// prepare sets a member's options, and makes the first step unless the member is dumped. It then adds it to idle.
func (b *backups) prepare(ctx context.Context, m *member, idle map[string]treesync.Idle) error {
	src, err := b.sourceOf(ctx, m.home, m.BackupRequest)
	if err != nil {
		return err
	}
	m.opts = restic.Options{Series: m.ID, Swarm: m.Swarm, Node: m.Node, Accept: m.Accept, Source: src, Mend: m.Mend, Progress: m.Progress}
	if m.Dump != "" {
		return nil
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	m.opts.Boot = fmt.Sprintf("%.8s", boot)
	since, err := m.draft(ctx)
	idle[m.ID] = treesync.Idle{Since: since, ForCopy: !m.Uncopied}
	if errors.Is(err, restic.ErrDamaged) {
		return nil // The third step repairs or reports that, and reads the idle files itself.
	}
	return err
}

// draft stores the files that have been idle since the time that it returns.
func (m *member) draft(ctx context.Context) (idleSince time.Time, err error) {
	for pass := 1; ; pass++ {
		files, err := treesync.OpenIdleFiles(m.home.Data)
		if err != nil {
			return idleSince, err
		}
		before := m.opts.Draft.Skipped
		m.opts.Draft, err = m.repo.SaveDraft(ctx, files, m.opts, func(err error) bool { return errors.Is(err, treesync.ErrChanged) })
		files.Close()
		skipped := m.opts.Draft.Skipped
		stalled := pass > 1 && skipped > before*3/4
		if err != nil || skipped <= fewBytes || stalled || pass == draftPasses {
			return files.Since, err
		}
		// The files may be new uploads, or those of a service that has just stopped. Wait until they count as idle.
		if err = pace.Pause(ctx, time.Until(files.Since.Add(2*fstree.Margin))); err != nil {
			return files.Since, err
		}
	}
}

// snapshot takes one snapshot of all members, and returns their views by ID. The caller closes them, also after an error.
func (b *backups) snapshot(ctx context.Context, set backupSet, idle map[string]treesync.Idle, maxPause time.Duration) (views map[string]*treesync.View, taken time.Time, err error) {
	views = map[string]*treesync.View{}
	err = b.lanes.onHomes(ctx, set.refs(), mirroring, nil, func(ctx context.Context, homes []volumes.Held) (err error) {
		if taken, err = b.mirrors.snapshotAll(ctx, homes, idle, maxPause); err != nil {
			if errors.Is(err, treesync.ErrNoRoom) {
				err = fmt.Errorf("%w. A backup needs space for a second copy of the files that change, and a second inode for every file: enlarge the disk, or use the 'dump' option if the volume holds a database", err)
			}
			return err
		}
		for _, m := range set {
			view, err := b.mirrors.opened(m.ID).View(ctx)
			if err != nil {
				return err
			}
			views[m.ID] = view
		}
		return nil
	})
	return views, taken, err
}

// noteSaved records the outcome of saving a member's backup, and returns the member's error.
func (b *backups) noteSaved(m *member, s restic.Snapshot, err error) error {
	if err != nil {
		return err
	}
	// The home records the time of the backup. If this disk later returns from an older image, the leader sees that the
	// backup has data which the disk lacks.
	if _, err = b.volumes.HandOut(m.home.Ref, s.Time.UnixNano()); err != nil {
		return fmt.Errorf("record the backup on the home node: %w", err)
	}
	m.made = new(backupOf(s))
	m.made.SameDisk = isOnDiskOf(m.Access.Target, m.home.Data)
	return s.Unmended // If the repository is still damaged, no old backup is removed.
}
