package logs

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"skep/exec/room"
)

// Rotated returns the older files of some containers' logs, the oldest first. The current files are no spares.
func Rotated(dirs []string) (spares []room.Spare) {
	for _, dir := range dirs {
		for name := range names(dir) {
			if info, err := os.Stat(filepath.Join(dir, name)); err == nil && name != "log" {
				drop := func(context.Context) error { return dropOldest(dir) } // the names may have moved on by then
				spares = append(spares, room.Spare{Kind: room.OldLog, Name: dir, Used: info.ModTime(), Size: info.Size(), Drop: drop})
			}
		}
	}
	slices.SortStableFunc(spares, func(a, b room.Spare) int { return a.Used.Compare(b.Used) })
	return spares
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
