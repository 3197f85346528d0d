package volumehost

import (
	"errors"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// A mirror leaves out the files that the receiver of a sync has already, so a home remembers what it has sent to each
// node. That is only a guess: the receiver may ask for any file, as in a first copy, or after the home's machine has
// restarted. The sync then reads the original, and fails if that has changed since the freeze. A wrong guess therefore
// costs a sync, and never a consistent copy. After such a failure, the next snapshot leaves out less.

const (
	// recentChange is how long after a change a file is mirrored for a node that has received nothing yet. It is longer
	// than the time between two checkpoints of a database.
	recentChange = 10 * time.Minute
	// quietRepeats is how often in a row such a failure is retried without a report.
	quietRepeats = 3
)

// receiver is what a home knows of its copy on another node.
type receiver struct {
	epoch uint64
	// idleSince is that of the last snapshot that has arrived, or zero.
	idleSince time.Time
	// overtaken counts the syncs since then in which a file has changed before it was sent.
	overtaken int
}

// idle returns what the next snapshot for the receiver leaves out.
func (r receiver) idle(now time.Time) treesync.Idle {
	since := r.idleSince
	if since.IsZero() {
		since = now.Add(-recentChange)
	}
	switch {
	case r.overtaken == 1:
		since = since.Add(-24 * time.Hour)
	case r.overtaken > 1:
		since = time.Time{} // all files, if the disk has the space
	}
	return treesync.Idle{Since: since, ForCopy: true}
}

type receiverKey struct{ volume, node string }

// receivers has a [receiver] for each [receiverKey].
type receivers struct{ byKey sync.Map }

func (rs *receivers) of(home volumes.Held, node string) receiver {
	stored, _ := rs.byKey.Load(receiverKey{home.ID, node})
	if r, ok := stored.(receiver); ok && r.epoch == home.Epoch {
		return r
	}
	return receiver{epoch: home.Epoch}
}

// noteSync records the outcome of sending a snapshot, and returns the error for the leader.
func (rs *receivers) noteSync(s *snapshot, node string, err error) error {
	if s.view == nil {
		return err
	}
	r := rs.of(s.home, node)
	switch {
	case err == nil:
		r = receiver{epoch: r.epoch, idleSince: s.view.IdleSince()}
	case errors.Is(err, treesync.ErrChanged):
		r.overtaken++
		if r.overtaken <= quietRepeats {
			err = errkind.Errorf(errdefs.ErrUnavailable, "%w", err) // the leader repeats it at once
		}
	}
	rs.byKey.Store(receiverKey{s.home.ID, node}, r)
	return err
}
