package status

import (
	"time"

	"skep/admin/problems"
)

// The node looks at each of its disks every diskInterval. A look reads only the kernel's counters, which gives a
// sight, and may start a probe, which accesses the disk in a goroutine and can hang. This file is the state machine
// that turns sights and the results of probes into a verdict.

// Times are counted in looks. A clock would also count the time for which the machine was suspended or overloaded.
const (
	// hangLooks is how long a probe may wait while its device completes no write. A disk that is only
	// slow completes some.
	hangLooks = int(30 * time.Second / diskInterval)
	// These are the times between two test writes: to a disk that others write to, to one whose
	// writes cannot be seen, and to an idle one.
	busyLooks    = int(15 * time.Second / diskInterval)
	unknownLooks = int(5 * time.Minute / diskInterval)
	idleLooks    = int(6 * time.Hour / diskInterval)
	// busySectors is more than a test write causes by itself, with its journal.
	busySectors = 512
)

// sight is what one look finds out about a disk without touching it.
type sight struct {
	unmounted bool
	// onlyRead is set for a disk that nothing is meant to be written to.
	onlyRead bool
	device   deviceState
	// errors is the file system's own count.
	errors uint64
}

// probeResult is the outcome of a probe.
type probeResult struct {
	// failure is empty if the probe found nothing wrong. cause is its error.
	failure problems.DiskFailure
	cause   string
	// missing is set if the directory does not exist, and removed if that is because a user has removed its volume.
	missing, removed bool
}

// diskHealth decides whether a disk has failed, and when to probe it. It does no I/O.
//
// A failure takes volumes out of use, so one failed probe is not enough, and one good probe with a
// test write ends it.
type diskHealth struct {
	failure problems.DiskFailure
	cause   string
	// removed is set for the disk of a volume that no longer exists.
	removed bool

	// probing is set from the start of a probe until a look takes its result.
	probing bool
	result  *probeResult
	// stalled counts the looks for which that probe has waited without progress on the device.
	stalled int
	// suspect is set if the last probe has failed.
	suspect bool

	// last is the previous sight, and written that of the last test write, which was sinceWrite looks ago.
	last, written sight
	sinceWrite    int
	// tested is set once there has been a test write, and hadDevice once the device has been seen.
	tested, hadDevice bool
}

// look takes in a sight. It returns whether to begin a probe, and whether that probe is to include a test write.
func (h *diskHealth) look(s sight) (begin, write bool) {
	h.sinceWrite++
	h.hadDevice = h.hadDevice || s.device.present
	h.judge(s)
	unplugged := h.hadDevice && s.device.absent
	switch {
	case s.unmounted && h.last.unmounted && !h.removed:
		// This takes two looks, so that a probe in between can find out whether a user has removed the volume.
		h.failure = problems.FailureGone
		h.cause = "the disk is no longer mounted"
	case unplugged && !s.unmounted:
		h.failure = problems.FailureGone
		h.cause = "its device was removed"
	}
	begin = !h.probing
	write = begin && !s.unmounted && !s.onlyRead && h.writeDue(s)
	h.last = s
	h.probing = true // one is still running, or begins now
	if write {
		h.written = s
		h.sinceWrite = 0
		h.tested = true
	}
	return begin, write
}

// judge takes the result of the probe, or notes that there is none yet.
func (h *diskHealth) judge(s sight) {
	r := h.result
	if r == nil {
		h.stalled++
		if !h.probing || s.device.writes != h.last.device.writes {
			h.stalled = 0 // no probe is waiting, or the device is only slow
		}
		if h.stalled >= hangLooks {
			h.failure = problems.FailureHangs
			h.cause = ""
		}
		return
	}
	confirmed := h.suspect || h.failure != "" // a failed probe counts only if it is not the first
	// Once the disk is unmounted, a probe sees the directory beneath the mount point. Its result then counts
	// only if it says that the volume was removed.
	applies := !s.unmounted || r.removed
	if applies && (r.failure == "" || confirmed) {
		h.failure = r.failure
		h.cause = r.cause
	}
	h.suspect = r.failure != ""
	h.removed = r.removed
	h.result = nil
	h.probing = false
	h.stalled = 0
}

// writeDue reports whether the next probe writes. Only that shows a device that refuses data, but it wears the
// disk and keeps it awake. So it is frequent only while there is a doubt, or while others write anyway.
func (h *diskHealth) writeDue(s sight) bool {
	inDoubt := h.suspect || h.failure != "" || s.errors != h.last.errors
	waitedFor := s.device.inFlight && h.last.device.inFlight
	busy := s.device.sectors-h.written.device.sectors >= busySectors || waitedFor
	switch {
	case !h.tested || inDoubt:
		return true
	case !s.device.present:
		return h.sinceWrite >= unknownLooks
	case busy:
		return h.sinceWrite >= busyLooks
	}
	return h.sinceWrite >= idleLooks
}
