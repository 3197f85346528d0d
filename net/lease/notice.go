package lease

import (
	"errors"
	"time"
)

// Silence tells the leader only that a home is lost. A home that knows more sends a [Notice] beside each question.
// Its keeper does that, so it needs neither the node's process, nor its keys, nor its disk. The standby keeps the
// notice, so it counts even if there was no leader to hear it.

// noticeLife is how long questions may come without their notice before it counts as withdrawn.
const noticeLife = 8 * Interval

// Notice is what a home says about its own end. Times are by its clock, in Unix nanoseconds. The names of the fields
// must not change.
type Notice struct {
	// Shutdown is set once the machine is ending in order. Stopped is since when nothing can write to the volume, or 0.
	// A copy of that instant or a later one has every write.
	Shutdown bool  `json:",omitzero"`
	Stopped  int64 `json:",omitzero"`
	// DiskFailed is since when the home cannot store a write, or 0.
	DiskFailed int64 `json:",omitzero"`
	// Released says that the lease has ended at the leader's request, and that all writers have been killed.
	Released bool `json:",omitzero"`
}

// With returns all that two notices say.
func (n Notice) With(o Notice) Notice {
	return Notice{
		Shutdown: n.Shutdown || o.Shutdown, Stopped: max(n.Stopped, o.Stopped),
		DiskFailed: max(n.DiskFailed, o.DiskFailed), Released: n.Released || o.Released,
	}
}

// heard is what a standby or a leader has learnt from a home's datagrams.
type heard struct {
	// Asked and Heard are the home's Boottime and its time of day in the latest question.
	Asked time.Duration
	Heard int64
	// Noticed is the home's Boottime in the latest notice.
	Notice  Notice        `json:",omitzero"`
	Noticed time.Duration `json:",omitzero"`
}

// take learns from a question or a notice, which may be late or repeated.
func (h *heard) take(m message) {
	if m.isNotice() {
		failed := h.Notice.DiskFailed
		if isLatest := m.Asked >= h.Noticed; isLatest {
			failed = m.notice.DiskFailed // a disk can recover
		}
		h.Notice = h.Notice.With(m.notice)
		h.Notice.DiskFailed = failed
		h.Noticed = max(h.Noticed, m.Asked)
	} else if m.follows(h.Asked, h.Heard) {
		h.Asked, h.Heard = m.Asked, m.Day
	}
	if h.Asked-h.Noticed > noticeLife {
		// The disk works again. A shutdown is never withdrawn: keepers outlive upgrades, and one may keep asking
		// without repeating it.
		h.Notice = Notice{Shutdown: h.Notice.Shutdown}
	}
}

// notice returns what the home has to say in this term.
func (t term) notice() (n Notice) {
	n.Shutdown = t.read(shutdownFile, &n.Stopped) == nil
	_ = t.read(failedFile, &n.DiskFailed) // a disk that has never failed has no file
	n.Released = t.has(releasedFile)
	return n
}

// NoteShutdown records in all leases that the machine is ending in order, and reports whether that is news to any.
// A home then sends notices. A standby, which cannot take over any more, frees its home of the lease.
func (d Dir) NoteShutdown() (news bool, err error) {
	for _, volume := range d.Volumes() {
		if !d.State(volume).Notice.Shutdown {
			news = true
			err = errors.Join(err, d.note(volume, shutdownFile, 0))
		}
	}
	return news, err
}

// NoteStopped records [Notice.Stopped]. No writer may start in this term afterwards.
func (d Dir) NoteStopped(volume string, since int64) error {
	return d.note(volume, shutdownFile, since)
}

// NoteFailure records [Notice.DiskFailed]. It ignores a failure that begins during a shutdown, which takes disks away.
func (d Dir) NoteFailure(volume string, since int64) error {
	if n := d.State(volume).Notice; n.Shutdown && n.DiskFailed == 0 {
		return nil
	}
	return d.note(volume, failedFile, since)
}

// NoteData records the directory of a home's data, for the keeper to watch.
func (d Dir) NoteData(volume, path string) error { return d.note(volume, dataFile, path) }

// Data returns the path of [Dir.NoteData], or "".
func (d Dir) Data(volume string) (path string) {
	if t, err := d.open(volume); err == nil {
		defer t.close()
		_ = t.read(dataFile, &path) // a standby has none
	}
	return path
}

// note writes a file of a volume's present term, if it has one.
func (d Dir) note(volume, name string, v any) error {
	t, err := d.open(volume)
	if err != nil {
		return nil // without a lease there is nobody to tell
	}
	defer t.close()
	return t.write(name, v)
}

// Release completes the end of a lease that the leader has dismissed, and does nothing for any other. kill returns
// nil once no process that writes to the volume can run another instruction.
func (d Dir) Release(volume string, kill func() error) error {
	t, err := d.open(volume)
	if err != nil {
		return nil // it has just ended
	}
	defer t.close()
	var dismissed time.Duration
	// A shim reads the deadline once in an interval. From then on it also kills a container that is only being made.
	due := t.read(dismissedFile, &dismissed) == nil && d.Now() >= dismissed+2*Interval
	if !due || t.has(releasedFile) {
		return nil
	}
	// The deadline is written again, in case a second warden has renewed it at the moment of the dismissal.
	if err = errors.Join(t.write(deadlineFile, dismissed), kill()); err != nil {
		return err
	}
	return t.write(releasedFile, true)
}
