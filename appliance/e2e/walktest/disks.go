package walktest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// To find out whether data was lost, the test does not ask Skep, but reads the machines' disks. Each volume has one
// file, to which its tasks, the writers, append numbered records (ledger.go). This file finds every such file, in
// copies and kept directories too, and returns the records in them as a holding: the number of the last record of
// each writer.

// recordsFile is the name of the file that a writer appends to.
const recordsFile = "records"

// filesOn returns the paths of all files of records on a machine's disk. The machine may be off. A directory that is
// renamed meanwhile may be missed.
func (w *walk) filesOn(machine string) (paths []string) {
	_ = filepath.WalkDir(w.world.Volumes(machine), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == recordsFile {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

// read adds the records of a file to h, up to the first that does not continue the one before. It
// returns the last of them, and whether that is the end of the file.
func (l *ledger) read(path string, h holding) (last record, whole bool) {
	text, err := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		id, number, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		r, ok := l.parse(id, number)
		if !ok || r.n != last.n+1 || r.by != last.by && r.by.base != last {
			return last, false
		}
		h[r.by] = max(h[r.by], r.n)
		last = r
	}
	return last, err == nil
}

// TableSlots is the least number of slots in a writer's table: see writer.sh.
const TableSlots = 31

// Torn reports whether the table and the records in a directory are of different instants. The table must have
// the last records, and may have the next one, but no later one.
func Torn(dir string) bool {
	records, _ := os.ReadFile(filepath.Join(dir, recordsFile)) // a new volume has neither file
	table, _ := os.ReadFile(filepath.Join(dir, "table"))
	for line := range bytes.Lines(records[max(0, len(records)-(TableSlots-1)*RecordSize):]) {
		if !bytes.Contains(table, line) {
			return true
		}
	}
	return bytes.Contains(table, fmt.Appendf(nil, " %06d\n", len(records)/RecordSize+2))
}

// heldBy returns the records on the disks of some machines.
func (w *walk) heldBy(machines ...string) holding {
	h := holding{}
	for _, machine := range machines {
		for _, path := range w.filesOn(machine) {
			w.ledger.read(path, h)
		}
	}
	return h
}

func (w *walk) heldAnywhere() holding { return w.heldBy(w.names...) }

// intact returns the records that are still usable after a disk was damaged, and that Skep must therefore not lose.
// It leaves out incomplete copies, and the files that the step empty has marked as spoiled, unless they have changed
// since.
func (w *walk) intact() holding {
	h := holding{}
	for _, machine := range w.names {
		for _, path := range w.filesOn(machine) {
			last, _ := w.ledger.read(path, holding{})
			if w.spoiled[path] != last && !unfinished(path) {
				w.ledger.read(path, h)
			}
		}
	}
	return h
}

// unfinished reports whether a file is in a first copy or a restore that is not complete. Such data is inconsistent,
// and Skep promises nothing about it. Only the directory's volume.json tells.
func unfinished(path string) bool {
	var note struct {
		Swarm *struct {
			Role  string
			Taken int64
		}
	}
	text, _ := os.ReadFile(filepath.Join(path, "..", "..", "volume.json"))
	if json.Unmarshal(text, &note) != nil || note.Swarm == nil {
		return false
	}
	isFilled := note.Swarm.Role == "copy" || note.Swarm.Role == "unpacked"
	return isFilled && note.Swarm.Taken == 0
}

func (h holding) has(r record) bool { return h[r.by] >= r.n }

// highest returns the highest number among the records of a volume.
func (h holding) highest(volume string) (n int) {
	for x, last := range h {
		if x.volume == volume {
			n = max(n, last)
		}
	}
	return n
}

// fullest returns the machine, other than except, that has the most records of a volume.
func (w *walk) fullest(volume, except string) (name string) {
	most := -1
	for _, m := range w.names {
		if n := w.heldBy(m).highest(volume); n > most && m != except {
			name = m
			most = n
		}
	}
	return name
}

// describeDisks lists the files of records, for a failure.
func (w *walk) describeDisks() (lines []string) {
	for _, m := range w.names {
		for _, path := range w.filesOn(m) {
			last, _ := w.ledger.read(path, holding{})
			lines = append(lines, m+":"+strings.TrimPrefix(path, w.world.Volumes(m))+" ends with "+last.String())
		}
	}
	return lines
}
