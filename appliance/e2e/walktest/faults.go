package walktest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// These are the steps of the random test that harm a machine, or end the harm: power cuts, killed processes, network
// partitions, and disks that fill up, break, or are replaced. steps.go has the table. Each step acts on the [World],
// and notes the fault, so that the oracles know what Skep can still be expected to do. w.episode.serving has the
// volumes whose task must still be running.

// reachable reports whether a machine's node runs, and is not cut off.
func (w *walk) reachable(name string) bool {
	m := w.machines[name]
	return !m.off && !m.killed && !m.cut
}

// harm notes a fault of a machine, and returns the machine.
func (w *walk) harm(name string) *machine {
	w.episode.harmed = append(w.episode.harmed, name)
	return w.machines[name]
}

func (w *walk) powerOff(name string) {
	w.forecast = w.askForecast(name)
	w.harm(name).off = true
	w.machines[name].broken = false // its disk is writable again after the boot
	w.noteAbsence(name)
	w.world.PowerOff(name)
}

func (w *walk) start(name string) {
	w.forecast = nil
	w.machines[name].off = false
	w.machines[name].killed = false
	w.world.Start(name)
}

func powerOff(w *walk, args []string) error {
	w.powerOff(args[0])
	return nil
}

func kill(w *walk, args []string) error {
	w.harm(args[0]).killed = true
	w.world.Kill(args[0])
	return nil
}

func start(w *walk, args []string) error {
	w.start(args[0])
	return nil
}

func cut(off bool) func(*walk, []string) error {
	return func(w *walk, args []string) error {
		w.harm(args[0]).cut = off
		if off {
			w.noteAbsence(args[0])
		}
		w.world.Isolate(slices.DeleteFunc(slices.Clone(w.names), func(name string) bool { return !w.machines[name].cut }))
		return nil
	}
}

func fill(full bool) func(*walk, []string) error {
	return func(w *walk, args []string) error {
		w.harm(args[0]).full = full
		w.world.Fill(args[0], full)
		return nil
	}
}

// RealDisks is a [World] whose machines have block devices.
type RealDisks interface {
	// KillDisk makes every access to a machine's disk fail, also the test's. revive ends that, once the machine is off.
	KillDisk(machine string) (revive func())
	// PauseDisk makes every write to a machine's disk wait.
	PauseDisk(machine string) (resume func())
	// AttachDisk mounts a read-only disk of its own on a machine's volumes, which the next boot does not.
	AttachDisk(machine string)
}

func mayBreakDisk(w *walk, args []string) bool {
	return powered(w, args) && !w.machines[args[0]].broken
}

func breakDisk(w *walk, args []string) error {
	w.noteAbsence(args[0])
	w.setBroken(args[0], true)
	clear(w.episode.serving)
	return nil
}

func (w *walk) setBroken(name string, broken bool) {
	if w.machines[name].broken != broken {
		w.harm(name).broken = broken
		w.world.BreakDisk(name, broken)
	}
}

const goneDiskIsAwaited = "a node waits for a disk that is gone, until it is given up"

func mayDetachDisk(w *walk, args []string) bool {
	home := w.home(args[0])
	_, can := w.world.(RealDisks)
	return can && upToDate(w, args) && homeRuns(w, args) && mayBreakDisk(w, []string{home}) && !w.machines[home].full
}

// detachDisk lets the disk with the volumes of a stack's home fail, boots the machine without it, and gives it up.
func detachDisk(w *walk, args []string) (removeErr error) {
	home := w.home(args[0])
	dir := w.world.Volumes(home)
	w.noteAbsence(home)
	w.world.(RealDisks).AttachDisk(home)
	err := w.await(patience, func() error {
		if noted, _ := os.ReadFile(filepath.Join(dir, "..", "os", "mounts")); !bytes.Contains(noted, []byte(dir)) {
			return violated(goneDiskIsAwaited, "%s has not noted its disk", home)
		}
		return nil
	})
	if err == nil {
		err = w.destroy(home, func(string) { removeErr = errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o701)) })
	}
	if err != nil || removeErr != nil {
		return errors.Join(err, removeErr)
	}
	if out, ok := w.run(home, "os", "disks", "--forget", dir); !ok {
		return violated(goneDiskIsAwaited, "%s: %s", home, out)
	}
	return nil
}

func (w *walk) saveDisk(name string) {
	w.machines[name].imaged = true
	w.world.SaveDisk(name)
}

// image saves an image of a machine's disk, which olderDisk can put back later.
func image(w *walk, args []string) error {
	w.saveDisk(args[0])
	return nil
}

// destroy switches a machine off, calls damage to destroy data on its disk, and starts it again. Records that no disk
// has any more are then written off, since their loss is not Skep's fault.
func (w *walk) destroy(name string, damage func(name string)) error {
	w.powerOff(name)
	if err := w.judge(afterStep); err != nil { // check first, so that no earlier loss is written off
		return err
	}
	if w.machines[name].full {
		w.machines[name].full = false
		w.world.Fill(name, false)
	}
	damage(name)
	w.ledger.destroyed(w.intact())
	clear(w.episode.serving)
	w.start(name)
	return nil
}

func olderDisk(w *walk, args []string) error {
	if !slices.Contains(w.episode.readers, args[0]) {
		w.episode.readers = append(w.episode.readers, args[0]) // the image may have a container of the step read
	}
	w.ledger.olderDisks = append(w.ledger.olderDisks, args[0])
	return w.destroy(args[0], w.world.RestoreDisk)
}

func newDisk(w *walk, args []string) error {
	return w.destroy(args[0], w.world.ReplaceDisk)
}

// directory returns where the manual says that a machine has the files of a volume.
func (w *walk) directory(machine, volume string) string {
	return filepath.Join(w.world.Volumes(machine), volume, "_data")
}

func hasDirectory(w *walk, args []string) bool {
	_, err := os.Stat(filepath.Join(w.directory(w.home(args[0]), volumeOf(args[0])), recordsFile))
	return err == nil
}

// empty removes the files of a volume on its home, the machine of its last task. The volume's other files on that
// disk are marked as spoiled, so Skep need not recover from them: they were not synced before the machine lost power,
// or are older.
func empty(w *walk, args []string) (removeErr error) {
	home, volume := w.home(args[0]), volumeOf(args[0])
	removeFiles := func(string) {
		files, _ := filepath.Glob(filepath.Join(w.directory(home, volume), "*"))
		for _, file := range files {
			removeErr = errors.Join(removeErr, os.Remove(file))
		}
		for _, path := range w.filesOn(home) {
			if last, _ := w.ledger.read(path, holding{}); last.by != nil && last.by.volume == volume {
				w.spoiled[path] = last
			}
		}
	}
	err := w.destroy(home, removeFiles)
	return errors.Join(err, removeErr)
}
