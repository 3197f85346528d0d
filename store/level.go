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
			level = max(level, object.Needs(tx.storedForm(p.object)))
		}
	}
	return level
}

// storedForm returns o as the transaction's command has it. A fact that has an older form never
// raises the swarm's level.
func (tx *Tx) storedForm(o object.Object) object.Object {
	return object.StoredForm(o, tx.base.Cluster().Level())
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

// Prefer raises the swarm's format level like [Tx.Require], unless a manager prevents that. It is
// for a feature that works at a lower level too, and does more at this one.
func (tx *Tx) Prefer(level object.Format) {
	if tx.cluster() != nil && len(tx.base.Behind(level)) == 0 {
		_ = tx.Require(level) // both causes of an error are ruled out
	}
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

// version returns the version of the transaction's command, or an error if the swarm's level is
// too low for it. Above the base the version is the level. A released program stops at an unknown
// version, and says that a newer program wrote it.
func (tx *Tx) version() (uint, error) {
	needs := tx.Needs()
	if needs == object.BaseFormat {
		return commandVersion, nil
	}
	if has := tx.cluster().Level(); needs > has {
		return 0, errkind.Errorf(errdefs.ErrFailedPrecondition, "the change needs format level %d, and the swarm has level %d (the format level is the version of the swarm's stored state)", needs, has)
	}
	return uint(needs), nil
}

// raised reports whether the version of a command or saved snapshot is a level above the base
// that this program has.
func raised(version uint) bool {
	return object.Format(version) > object.BaseFormat && object.Format(version) <= object.CurrentFormat
}

// errNewer is the error for data of a higher level than this program has.
func errNewer(level uint) error {
	return fmt.Errorf("the swarm has format level %d, and this version of Skep reads levels up to %d. Nothing was changed: start the version that ran before, or a newer one",
		level, object.CurrentFormat)
}
