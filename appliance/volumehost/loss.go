package volumehost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/durable"
	rules "skep/store/volumes"
)

// If all of a volume's data is deleted by mistake, the next sync repeats that on the standby. The
// standby keeps earlier states (earlier.go), but those age, and give way for room. The state before such a loss is
// reported, and must last until a user removes it. It is therefore saved in two steps:
//
//   - Before the sync with the loss commits, pinBeforeLoss pins the state, so that it is not deleted.
//   - Afterwards, rescue turns the state into a local volume of its own, and removes the pin.
//
// A state is identified by its instant, the time of its snapshot in Unix nanoseconds.

const (
	// lossFile lies beside treesync's files.
	lossFile = "loss"
	// maxLosses limits how many states before a loss a node keeps of one volume. They are never deleted for space, so a
	// queue that fills and drains would otherwise fill the disk.
	maxLosses = 3
)

// loss is what a copy remembers of its last loss.
type loss struct {
	// At is the instant of the first state after the loss.
	At int64
	// Pinned is the instant of the state before the loss, until that state has become a local volume.
	Pinned int64 `json:",omitempty"`
}

func lossPath(dir volumes.Held) string { return filepath.Join(treesync.StateDir(dir.Data), lossFile) }

// readLoss returns an error if the file cannot be read. It may then pin any state, so none must be deleted.
func readLoss(dir volumes.Held) (l loss, err error) {
	text, err := os.ReadFile(lossPath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil // most copies have had no loss
	}
	if err != nil {
		return l, fmt.Errorf("%w; if this lasts, remove that file, which may give up the state from before a loss", err)
	}
	_ = json.Unmarshal(text, &l) // a damaged file will not get better, and must not stop the copying for good
	return l, nil
}

// knownLoss is readLoss for callers that delete no state.
func knownLoss(dir volumes.Held) loss {
	l, _ := readLoss(dir)
	return l
}

func writeLoss(dir volumes.Held, l loss) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return durable.ReplaceFile(lossPath(dir), text, 0o600)
}

// pinBeforeLoss is called before a sync takes a copy from the state present to the instant next. If that sync empties
// the copy, it pins the state before the deletion. It reports whether a state is pinned.
func (h *history) pinBeforeLoss(held volumes.Held, present moment, next int64, empties bool) (pinned bool, err error) {
	last, err := readLoss(held)
	if pinned = last.Pinned != 0; err != nil || pinned || !empties {
		return pinned, err
	}
	rescued := slices.DeleteFunc(h.volumes.BeforeLoss(), func(d volumes.DataDir) bool { return d.ID != held.ID })
	if len(rescued) >= maxLosses {
		return false, nil
	}
	before := fullest(append(moments(statesOf(held)), present), next, deletionTime, moment.files)
	return true, writeLoss(held, loss{At: next, Pinned: before.taken})
}

// pinnedState returns the pinned state of a copy, if it has one and the sync with the loss has committed.
func pinnedState(held volumes.Held) (earlier, bool) {
	l := knownLoss(held)
	if l.Pinned == 0 {
		return earlier{}, false
	}
	return l.pinnedAmong(held, statesOf(held))
}

func (l loss) pinnedAmong(held volumes.Held, states []earlier) (earlier, bool) {
	i := slices.IndexFunc(states, func(e earlier) bool { return e.Taken == l.Pinned })
	committed := held.Taken >= l.At
	if i < 0 || !committed {
		return earlier{}, false
	}
	return states[i], true
}

// Pinned reports whether the state before a loss depends on a directory, or may.
func Pinned(dir volumes.Held) bool {
	_, pinned := pinnedState(dir)
	_, unread := readLoss(dir)
	return pinned || unread != nil
}

// rescue makes the pinned state of a volume's copy a local volume, and removes the pin. The caller holds the lane
// receiving, so no sync writes the copy, and has called [Host.settle].
func (h *history) rescue(ctx context.Context, id string) error {
	held, ok := h.volumes.Slot(id, volumes.Copy)
	if !ok || held.Role != volumes.Copy {
		return nil
	}
	l, err := readLoss(held)
	if err != nil || l.Pinned == 0 {
		return err
	}
	chain, err := treesync.ReplicaDir(held.Data).ReadEarlier()
	if err != nil {
		return err // the pinned state may be intact, so the pin stays
	}
	if e, pinned := l.pinnedAmong(held, decodeStates(held, chain)); pinned {
		if err := h.setStateAside(ctx, e, true); err != nil {
			return err
		}
		// The older states are stored as differences from this one, so they move to the new volume.
		if kept, exists := h.asideWith(e.key()); exists {
			if err := treesync.ReplicaDir(held.Data).HandOver(e.Note, treesync.ReplicaDir(kept.Data)); err != nil {
				return err
			}
		}
		h.log.WarnContext(ctx, "a volume has become empty; its previous contents are kept on this node: see 'skep volume ls --all'", "volume", held.Name)
	}
	return writeLoss(held, loss{At: l.At})
}

// Loss is the state of a volume before it became empty.
type Loss struct {
	Volume string
	// Local is the local volume that has it. It is empty while the disk lacks the room for one.
	Local string
	// Key identifies the state in the node's list of data: see [rules.DataDir].
	Key   string
	Taken time.Time
	// ID returns the ID by which users name the state, given the ID of its node.
	ID func(node string) string
}

// Losses returns the states before a loss that this node keeps. Once the volume is removed, or has left this node,
// such a state is only data that was set aside.
func (h *history) Losses() (all []Loss) {
	for _, d := range h.volumes.BeforeLoss() {
		if _, held := h.volumes.Slot(d.ID, volumes.Copy); held {
			all = append(all, Loss{Volume: d.Name, Local: d.Volume, Key: d.Key, Taken: time.Unix(0, d.Taken)})
		}
	}
	for _, held := range h.histories() {
		e, pinned := pinnedState(held)
		if pinned && !slices.ContainsFunc(all, func(l Loss) bool { return l.Key == e.key() }) {
			all = append(all, Loss{Volume: held.Name, Key: e.key(), Taken: time.Unix(0, e.Taken)})
		}
	}
	for i, l := range all {
		all[i].ID = func(node string) string { return (&rules.DataDir{Node: node, Key: l.Key}).Handle() }
	}
	return all
}
