package store

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
	"skep/store/object"
)

// Needs returns the format level that a manager must have to apply the transaction.
func (tx *Tx) Needs() object.Format {
	level := object.BaseFormat
	for _, p := range tx.changes {
		if p.op != opDelete {
			level = max(level, object.Needs(p.object))
		}
	}
	return level
}

// Require raises the swarm's format level in this transaction, if it is lower than level. The
// error names the managers that prevent that. Call it after all other changes.
func (tx *Tx) Require(level object.Format) error {
	c := tx.cluster()
	if c.Level() >= level {
		return nil
	}
	if c == nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "the swarm has not been created yet")
	}
	if behind := tx.base.Behind(level); len(behind) > 0 {
		return errkind.Errorf(errdefs.ErrFailedPrecondition,
			"this needs format level %d, and the swarm has level %d. The level can be raised when every manager is up and has been updated: %s",
			level, c.Level(), strings.Join(behind, ", "))
	}
	for n := range tx.base.Managers() {
		tx.There(n) // it may go back to its earlier version meanwhile
	}
	c = c.Clone().(*object.Cluster)
	c.Format = level
	tx.Update(c)
	return nil
}

// Behind describes the managers that keep the swarm from a format level. One that is not ready
// is among them, because it may return with an earlier version.
func (s *Snapshot) Behind(level object.Format) (managers []string) {
	for n := range s.Managers() {
		name := cmp.Or(n.Description.Hostname, n.ID)
		if has := object.FormatOf(&n.Description); has < level {
			managers = append(managers, fmt.Sprintf("%s has level %d (version %s)", name, has, cmp.Or(n.Description.Engine.EngineVersion, "unknown")))
		} else if n.Status.State != swarm.NodeStateReady {
			managers = append(managers, fmt.Sprintf("%s is %s", name, n.Status.State))
		}
	}
	return managers
}

// Promotable returns an error if a node cannot read the swarm's state. Otherwise the
// transaction fails if the level is raised before it.
func (tx *Tx) Promotable(n *object.Node) error {
	c := tx.base.Cluster()
	has := object.FormatOf(&n.Description)
	if has < c.Level() {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "node %s cannot become a manager: it has format level %d, and the swarm has level %d. Update Skep on it first",
			cmp.Or(n.Description.Hostname, n.ID), has, c.Level())
	}
	if c != nil && has < object.CurrentFormat {
		tx.There(c)
	}
	return nil
}

// cluster returns the swarm's object as the transaction leaves it, or nil.
func (tx *Tx) cluster() *object.Cluster {
	for _, p := range tx.changes {
		if c, ok := p.object.(*object.Cluster); ok {
			return c
		}
	}
	return tx.base.Cluster()
}

// raiseToBase gives [object.BaseFormat] to a swarm that an earlier version has left below it. Unlike [Tx.Require] it
// waits for no manager: every version that may run with this one reads that level. Those versions write what the
// stored level allows, so it must rise together with the first change that this program makes.
func (tx *Tx) raiseToBase() {
	c := tx.cluster()
	if c == nil || c.Format >= object.BaseFormat {
		return
	}
	if i, changes := tx.at[KeyOf(c)]; changes && tx.changes[i].op == opDelete {
		return
	}
	c = object.Copy(c)
	c.Format = object.BaseFormat
	tx.Update(c)
}

// level returns the format level at which the transaction is written, or an error if it needs a higher one than the swarm
// has. It is the command's version, so an older program stops at the command that raises the level, and says why.
func (tx *Tx) level() (object.Format, error) {
	has := tx.cluster().Level()
	if needs := tx.Needs(); needs > has {
		return 0, errkind.Errorf(errdefs.ErrFailedPrecondition, "the change needs format level %d, and the swarm has level %d (the format level is the version of the swarm's stored state)", needs, has)
	}
	return min(has, object.CurrentFormat), nil
}

// errNewer is the error for data of a higher level than this program has.
func errNewer(level uint) error {
	return fmt.Errorf("the swarm has format level %d, and this version of Skep reads levels up to %d. Nothing was changed: start the version that ran before, or a newer one",
		level, object.CurrentFormat)
}
