package logs

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"

	"skep/exec/room"
)

// Local is the log of a container.
type Local struct {
	Dir string
	// Owner is the name of the container's service, or else its own.
	Owner string
	// Sent is set if a driver sends the log, which may have yet to read its older files.
	Sent bool
	// Trimmed is called when a file has been deleted for room.
	Trimmed func()
}

// Rotated returns the older files of some containers' logs, the oldest first. The current files are no spares.
func Rotated(all []Local) (spares []room.Spare) {
	for _, l := range all {
		if l.Sent {
			continue
		}
		for name := range names(l.Dir) {
			if info, err := os.Stat(filepath.Join(l.Dir, name)); err == nil && name != "log" {
				spares = append(spares, room.Spare{Kind: room.OldLog, Name: l.Owner, Used: info.ModTime(), Size: info.Size(), Files: 1, Drop: l.trim})
			}
		}
	}
	slices.SortStableFunc(spares, func(a, b room.Spare) int { return a.Used.Compare(b.Used) })
	return spares
}

// trim deletes the oldest file rather than a certain one, since each rotation renames them.
func (l Local) trim(context.Context) error {
	err := dropOldest(l.Dir)
	if err == nil {
		_ = os.WriteFile(filepath.Join(l.Dir, trimmedFile), nil, 0o600) // without it, only the event tells
		l.Trimmed()
	}
	return err
}

// Sizes returns the bytes of the logs of containers and of removed tasks, by [Local.Owner].
func Sizes(all []Local, kept *Kept) map[string]int64 {
	sizes := map[string]int64{}
	for _, l := range all {
		sizes[l.Owner] += sizeOf(l.Dir)
	}
	for _, e := range kept.entries() {
		sizes[cmp.Or(e.ServiceName, "removed tasks")] += e.Size
	}
	return sizes
}

// dropOldest deletes the file that the rotation would delete first.
func dropOldest(dir string) error {
	unlock, err := lockNames(dir)
	if err != nil {
		return room.ErrKept // the container has been removed
	}
	defer unlock()
	all := slices.Collect(names(dir))
	if len(all) < 2 {
		return room.ErrKept
	}
	return os.Remove(filepath.Join(dir, all[len(all)-1]))
}
