package skepapi

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/pki/backup"
	"skep/pki/seal"
	"skep/store"
	"skep/store/custody"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

// Targets reads the backups of the state in the target that a text describes.
type Targets interface {
	// List fails if the target cannot be used.
	List(ctx context.Context, target []byte) ([]backup.Stored, error)
	// CheckRemoval fails if the target takes files, but does not let them be deleted.
	CheckRemoval(ctx context.Context, target []byte) error
	// Fetch returns the latest backup if snapshot is empty.
	Fetch(ctx context.Context, target []byte, snapshot string) (file []byte, passphrase seal.Secret, err error)
	// LoadImages loads images into this node, and says of each whether it is there now.
	LoadImages(ctx context.Context, target []byte, images []backup.Image, progress func(backup.Step)) []backup.Outcome
}

// overdueAfter is how late a backup may be before that is a problem.
const overdueAfter = time.Hour

func (a *API) targetRoutes() []admin.Route {
	return append([]admin.Route{
		a.Router.Read("GET /skep/backups", a.listTargets),
		a.Router.Read("GET /skep/backups/{name}", a.listStored),
		a.Router.Write(admin.Admin, "POST /skep/backups/{name}/enable", a.enableTarget),
		a.Router.Write(admin.Admin, "POST /skep/backups/{name}/disable", a.disableTarget),
		a.Router.Write(admin.Admin, "POST /skep/backups/{name}/now", a.askForBackup),
	}, a.restoreRoutes()...)
}

// TargetStatuses describes the targets of the swarm's own backups.
func TargetStatuses(s *store.Snapshot, now time.Time) (list []backup.TargetStatus) {
	for b := range s.StateBackups.All() {
		due := volumes.SwarmBackupScheduled(b)
		status := backup.TargetStatus{
			Target: b.ID, Missing: volumes.SecretNamed(s, b.ID) == nil, Off: b.Schedule == volumes.SwarmBackupOff,
			Plan:  backup.Plan{Schedule: cmp.Or(b.Schedule, volumes.DefaultSwarmBackupSchedule), Zone: b.Zone, Keep: cmp.Or(b.Keep, volumes.DefaultSwarmBackupKeep)},
			Asked: b.Status.Asked, Answered: b.Status.Answered, Error: b.Status.Error, Overdue: !due.IsZero() && now.Sub(due) > overdueAfter,
		}
		if last := b.Status.Last; last != nil {
			status.Last = &backup.Stored{ID: last.ID, Swarm: s.Cluster().ID, Taken: time.Unix(0, last.Taken).UTC(), Size: last.Size}
		}
		list = append(list, status)
	}
	return list
}

func (a *API) listTargets(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(TargetStatuses(s, time.Now())))
}

func findTarget(s *store.Snapshot, name string) (*object.StateBackup, error) {
	if b, ok := s.StateBackups.Get(name); ok {
		return object.Copy(b), nil
	}
	return nil, errkind.Errorf(errdefs.ErrNotFound, "the swarm is not backed up to %s: see 'skep swarm backup ls', or add that target with 'skep swarm backup enable %[1]s'", name)
}

func (a *API) storedIn(ctx context.Context, s *store.Snapshot, name string) ([]backup.Stored, error) {
	secret := volumes.SecretNamed(s, name)
	if secret == nil {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "secret %s, which should describe the backup target, does not exist: create it with 'docker secret create %[1]s FILE'", name)
	}
	list, err := a.Targets.List(ctx, secret.Spec.Data)
	if err != nil {
		return nil, httpapi.Invalid("this manager cannot use the backup target %s: %v", name, err)
	}
	return list, nil
}

// tryTarget refuses a target that the swarm cannot be backed up to.
func (a *API) tryTarget(ctx context.Context, s *store.Snapshot, name string) error {
	if _, err := a.storedIn(ctx, s, name); err != nil || s.Rehearsal() { // A rehearsal writes to no target.
		return err
	}
	if err := a.Targets.CheckRemoval(ctx, volumes.SecretNamed(s, name).Spec.Data); err != nil {
		return httpapi.Invalid("this manager cannot use the backup target %s: %v", name, err)
	}
	return nil
}

func (a *API) listStored(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	b, err := findTarget(s, r.PathValue("name"))
	if err != nil {
		return err
	}
	list, err := a.storedIn(r.Context(), s, b.ID)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(list))
}

// changeTarget replies with the state of all targets after the change.
func (a *API) changeTarget(w http.ResponseWriter, r *http.Request, change func(*store.Tx, *object.StateBackup) error) error {
	err := a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		b, err := findTarget(s, r.PathValue("name"))
		if err != nil {
			return err
		}
		return change(tx, b)
	})
	if err != nil {
		return err
	}
	return a.listTargets(w, r)
}

func (a *API) enableTarget(w http.ResponseWriter, r *http.Request) error {
	plan, err := httpapi.Decode[backup.Plan](r)
	if err != nil {
		return err
	}
	s, err := a.State.Read(r.Context())
	if err == nil {
		err = a.tryTarget(r.Context(), s, r.PathValue("name"))
	}
	if err == nil {
		err = a.State.Change(r.Context(), func(_ *store.Snapshot, tx *store.Tx) error { return enable(tx, r.PathValue("name"), plan) })
	}
	if err != nil {
		return err
	}
	return a.listTargets(w, r)
}

// enable also asks for a backup, which shows that the leader can write to the target.
func enable(tx *store.Tx, name string, plan backup.Plan) error {
	if tx.Base().Rehearsal() {
		return rehearsing()
	}
	if err := hostaccess.CheckNewTarget(tx.Base(), name, ""); err != nil {
		return err
	}
	custody.MarkTarget(tx, name)
	b := &object.StateBackup{ID: name}
	write := tx.Create
	if old, ok := tx.Base().StateBackups.Get(name); ok {
		b = object.Copy(old)
		write = tx.Update
	}
	if b.Schedule == volumes.SwarmBackupOff {
		b.Schedule = ""
	}
	b.Chosen = true
	b.Schedule = cmp.Or(plan.Schedule, b.Schedule)
	b.Zone = cmp.Or(plan.Zone, b.Zone)
	b.Keep = cmp.Or(plan.Keep, b.Keep)
	b.Status.Since = time.Now().UnixNano()
	b.Status.Asked++
	if _, err := volumes.SwarmBackupOptionsOf(b); err != nil {
		return httpapi.Invalid("%v", err)
	}
	write(b)
	return nil
}

// disableTarget keeps the record of a volume's target, which the leader would create again.
func (a *API) disableTarget(w http.ResponseWriter, r *http.Request) error {
	return a.changeTarget(w, r, func(tx *store.Tx, b *object.StateBackup) error {
		custody.MarkTarget(tx, b.ID)
		b.Chosen = false
		b.Schedule = volumes.SwarmBackupOff
		b.Status.Error = ""
		tx.Update(b)
		return nil
	})
}

func (a *API) askForBackup(w http.ResponseWriter, r *http.Request) error {
	return a.changeTarget(w, r, func(tx *store.Tx, b *object.StateBackup) error {
		if tx.Base().Rehearsal() {
			return rehearsing()
		}
		if b.Schedule == volumes.SwarmBackupOff {
			return errkind.Errorf(errdefs.ErrConflict, "the swarm's backups to %s are disabled: run 'skep swarm backup enable %[1]s'", b.ID)
		}
		b.Status.Asked++
		tx.Update(b)
		return nil
	})
}

func rehearsing() error {
	return errkind.Errorf(errdefs.ErrConflict, "this swarm is a restore test (--rehearse), so it does not write to backup targets")
}
