package volumes

import (
	"slices"
	"time"

	"skep/store/object"
)

// Protection says how a group of volumes is protected against the loss of its node. A group is a set of volumes that
// tasks mount together. A task needs all of them to run, so the whole group gets the strongest setting that any of its
// volumes asks for. Only a volume that says copies: 1 gets no copies.
type Protection struct {
	// Copies is the number of nodes that have the data, including the one on which the tasks run.
	Copies int
	// DefaultCopy is set if no option asks for copies, and the volume gets a standby copy all the same. That needs data in
	// one of the group's volumes, and lasts only while the disks have plenty of space. Copies does not count it.
	DefaultCopy bool
	// Every is the interval at which the standby copies are updated.
	Every time.Duration
	// Quick is set if a volume that changes is also synced in between, as often as its nodes can afford. That is so with
	// Failover, unless an option sets the interval.
	Quick bool
	// Failover lets a standby take over by itself, if that loses at most MaxLoss of writes.
	Failover bool
	MaxLoss  time.Duration
	// FailoverAfter is how long to wait for the home first, or 0.
	FailoverAfter time.Duration
}

// Protection returns the protection of the group of v.
func (u *Usage) Protection(v *object.Volume) Protection {
	p := Protection{Copies: 1, Every: OptionsOf(v).Every}
	hasData := false
	for _, m := range u.Group(v) {
		hasData = hasData || needsDefaultCopy(m)
		o := OptionsOf(m)
		// The shortest interval wins, but only among the volumes that ask for standby copies.
		noneAskedYet := p.Copies == 1
		isShortest := noneAskedYet || o.Every < p.Every
		if o.Copies > 1 && isShortest {
			p.Every = o.Every
		}
		p.Copies = max(p.Copies, o.Copies)
		p.FailoverAfter = max(p.FailoverAfter, o.FailoverAfter)
		isStrictest := !p.Failover || o.MaxLoss < p.MaxLoss
		if o.Failover && isStrictest {
			p.Failover = true
			p.MaxLoss = o.MaxLoss
		}
	}
	setsInterval := func(m *object.Volume) bool { return Effective(m)["every"] != "" }
	p.Quick = p.Failover && !slices.ContainsFunc(u.Group(v), setsInterval)
	p.DefaultCopy = p.Copies == 1 && hasData && takesDefaultCopy(v)
	if refusesCopies(v) {
		p.Copies = 1
	}
	return p
}

// Standbys returns how many standby copies the volume should have.
func (p Protection) Standbys() int {
	if p.DefaultCopy {
		return 1
	}
	return p.Copies - 1
}

func refusesCopies(v *object.Volume) bool { return saysOneCopy(v.Options) }

// Uncopied reports whether v gets no standby copies, while other volumes of its group do. Either it says copies: 1, or
// the others have only the default copy, which does not apply to v.
func (u *Usage) Uncopied(v *object.Volume) bool {
	if takesDefaultCopy(v) {
		return false
	}
	group := u.Group(v)
	if slices.ContainsFunc(group, func(m *object.Volume) bool { return OptionsOf(m).Copies > 1 }) {
		return refusesCopies(v)
	}
	return slices.ContainsFunc(group, needsDefaultCopy)
}

// DefaultCopyPause is the longest freeze for a copy that nobody asked for.
const DefaultCopyPause = 500 * time.Millisecond

// SyncPause returns how long a sync to a standby may freeze the tasks of v. asked is the limit that the options give.
func (u *Usage) SyncPause(v *object.Volume, asked time.Duration) time.Duration {
	setsLimit := func(m *object.Volume) bool { return Effective(m)["max_pause"] != "" }
	if u.Protection(v).DefaultCopy && !slices.ContainsFunc(u.Group(v), setsLimit) {
		return DefaultCopyPause
	}
	return asked
}
