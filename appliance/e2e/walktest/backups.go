package walktest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// These steps of the random test make and damage backups of volumes, and checkBackups tests the promise that a backup
// which Skep shows as good can be restored. A volume has one file of numbered records, so a restored backup is right
// if that file is intact and has the last record from before the backup. w.desk is the manager at which commands are
// typed.

// backup is one that a command has reported as made.
type backup struct {
	id, volume string
	// has is the last record that was acknowledged before the backup began. It is the zero record, which every backup
	// has, if the test could not be sure which task was writing the volume.
	has record
}

var backupID = regexp.MustCompile(`Backup ([0-9a-f]{8})`)

func backUp(w *walk, args []string) error {
	b := backup{volume: volumeOf(args[0])}
	if w.episode.serving[b.volume] {
		b.has = w.ledger.latest(b.volume).last()
	}
	out, ok := w.run(w.desk, append([]string{"volume", "backup", b.volume}, args[1:]...)...)
	if !ok {
		return nil
	}
	id := backupID.FindStringSubmatch(out)
	if id == nil {
		return fmt.Errorf("volume backup names no backup: %q", out)
	}
	b.id = id[1]
	w.episode.backups = append(w.episode.backups, b)
	return nil
}

const copiesGoOn = "a slow backup delays no copy"

// slowBackup repairs all machines, and holds a backup up. The volume must get new copies meanwhile, and the backup
// must restore although they have changed the home's snapshot.
func slowBackup(w *walk, args []string) error {
	const headStart = 3 * time.Second
	if err := errors.Join(mend(w, nil), backUp(w, args)); err != nil {
		return err
	}
	volume := volumeOf(args[0])
	if len(w.episode.backups) == 0 || w.awaitCopy(volume) != nil {
		return nil //nolint:nilerr // the backup was refused, or a new swarm has deployed the volume with other options
	}
	held := backup{volume: volume, has: w.ledger.latest(volume).last()}
	resume := w.world.StallBackups(repositoryOf(w.Dir, args[0]))
	_, ended := w.runWithin(headStart, w.desk, "volume", "backup", volume) // the backup outlasts the command
	err := errors.Join(w.awaitCopy(volume), w.awaitCopy(volume))
	resume()
	if ended {
		return errors.New("the test has not held the backup up")
	}
	if err != nil {
		return violated(copiesGoOn, "%s gets no copy during a backup", volume)
	}
	return w.await(patience, func() error {
		b := w.statusOf(volume).Backup
		if b.Answered < b.Asked || b.Last.ID == "" {
			return violated(goodBackups, "the slow backup of %s does not end", volume)
		}
		if held.id = b.Last.ID[:8]; held.id != w.episode.backups[0].id {
			w.episode.backups = append(w.episode.backups, held)
		}
		return nil
	})
}

// damageBackup makes a backup, damages a file of it, and has it verified. If the verification passes, the backup
// stays among those that must restore. If the damage is found, a new backup takes its place.
func damageBackup(w *walk, args []string) error {
	packs := func() []string {
		list, _ := filepath.Glob(filepath.Join(repositoryOf(w.Dir, args[0]), "data", "*", "*"))
		return list
	}
	older, made := packs(), len(w.episode.backups)
	if err := backUp(w, args); err != nil || len(w.episode.backups) == made {
		return err
	}
	added := slices.DeleteFunc(packs(), func(pack string) bool { return slices.Contains(older, pack) })
	if len(added) == 0 {
		return nil
	}
	if err := flipBit(added[0]); err != nil {
		return err
	}
	switch out, ok := w.run(w.desk, "volume", "verify", volumeOf(args[0])); {
	case ok:
		return nil
	case strings.Contains(out, "damaged"):
		w.episode.backups = w.episode.backups[:made]
		return backUp(w, args)
	}
	return flipBit(added[0]) // the verification did not run, so Skep cannot know of the damage: undo it
}

func flipBit(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	data[0] ^= 1
	return os.WriteFile(path, data, 0o600)
}

// checkBackups restores the stack's last backup since the machines were last repaired, if Skep still lists it.
func checkBackups(w *walk, stack string) error {
	for _, b := range slices.Backward(w.episode.backups) {
		if b.volume != volumeOf(stack) {
			continue
		}
		if list, ok := w.run(w.desk, "volume", "backups", b.volume); ok && !strings.Contains(list, b.id) {
			return nil
		}
		return w.checkBackup(b)
	}
	return nil
}

// checkBackup restores b into a new volume, checks its records, and removes that volume.
func (w *walk) checkBackup(b backup) error {
	w.checked++
	name := fmt.Sprint("check", w.checked)
	var out string
	var ok bool
	err := w.await(returnTime, func() error { // a node that has just been repaired may not have its session yet
		out, ok = w.runWithin(patience, w.desk, "volume", "restore", b.volume, "--snapshot", b.id, "--as", name, "--yes")
		if !ok && strings.Contains(out, "Try again") {
			return errors.New(out)
		}
		return nil
	})
	if w.broken != nil {
		return w.broken
	}
	if err != nil || !ok {
		return violated(goodBackups, "backup %s of %s: %s", b.id, b.volume, out)
	}
	last, whole := w.readVolume(name)
	switch {
	case !whole:
		return violated(goodBackups, "backup %s of %s is damaged after %v", b.id, b.volume, last)
	case !last.follows(b.has):
		return violated(goodBackups, "backup %s of %s ends with %v, and lacks %v", b.id, b.volume, last, b.has)
	}
	return w.removeChecked(name)
}

// readVolume returns the last record of a volume without a task, and whether its files are sound.
func (w *walk) readVolume(name string) (last record, whole bool) {
	whole = true
	for _, path := range w.filesOf(name) {
		last, whole = w.ledger.read(path, holding{})
		whole = whole && !Torn(filepath.Dir(path))
	}
	return last, whole
}

// removeChecked removes a volume that was made for a check. Its records must not pass for a copy of another.
func (w *walk) removeChecked(name string) error {
	w.run(w.desk, "volume", "rm", name)
	return w.await(patience, func() error {
		if len(w.filesOf(name)) > 0 {
			return errors.New("volume rm does not remove " + name)
		}
		return nil
	})
}

// filesOf returns the paths of a volume's file of records on the machines that have one.
func (w *walk) filesOf(volume string) (paths []string) {
	for _, m := range w.names {
		found, _ := filepath.Glob(filepath.Join(w.directory(m, volume), recordsFile))
		paths = append(paths, found...)
	}
	return paths
}
