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
	// Every is the interval at which the standby copies are updated.
	Every time.Duration
	// Failover lets a standby take over by itself, if that loses at most MaxLoss of writes.
	Failover bool
	MaxLoss  time.Duration
	// FailoverAfter is how long to wait for the home first, or 0.
	FailoverAfter time.Duration
}

// Protection returns the protection of the group of v.
func (u *Usage) Protection(v *object.Volume) Protection {
	p := Protection{Copies: 1, Every: OptionsOf(v).Every}
	for _, m := range u.Group(v) {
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
	if refusesCopies(v) {
		p.Copies = 1
	}
	return p
}

func refusesCopies(v *object.Volume) bool {
	_, given := v.Options["copies"]
	return given && OptionsOf(v).Copies == 1
}

// Uncopied reports whether v says copies: 1, while other volumes of its group have standby copies.
func (u *Usage) Uncopied(v *object.Volume) bool {
	return refusesCopies(v) && slices.ContainsFunc(u.Group(v), func(m *object.Volume) bool { return OptionsOf(m).Copies > 1 })
}
