package volumeapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/engine/httpapi"
	"skep/admin/volumeview"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

func (a *API) backUp(w http.ResponseWriter, r *http.Request) error {
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error {
		switch s := tx.Base(); {
		case v.Target == "":
			return conflict("volume %s has no backup target: run skep volume update %[1]s -o backup=SECRET", v.Name)
		case volumes.SecretNamed(s, v.Target) == nil:
			return conflict("the backup target of volume %s is missing: run docker secret create %s FILE", v.Name, v.Target)
		case v.Home == "":
			return conflict("volume %s has no data yet", v.Name)
		case v.Removing || v.Rival != "" || volumes.Lost(s, v):
			return conflict("volume %s cannot be backed up, because its state is %q: see skep status", v.Name, state(s, v))
		}
		v = object.Copy(v)
		v.Backup.Asked++
		tx.Update(v)
		return nil
	})
}

// targetOf returns the name of the secret from which the backups of a name are read.
func targetOf(ctx context.Context, s *store.Snapshot, name, from string) (string, error) {
	if v := volumes.Named(s, name); v != nil {
		from = cmp.Or(from, v.Target)
	}
	if from == "" {
		return "", conflict("the swarm has no volume %s with a backup target: name the target's secret with --from", name)
	}
	if err := volumes.CheckName(name); err != nil {
		return "", err
	}
	return Draft{State: s}.resolve(ctx, from, "")
}

func (a *API) listBackups(w http.ResponseWriter, r *http.Request) error {
	ctx, name := r.Context(), r.PathValue("name")
	s, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	target, err := targetOf(ctx, s, name, httpapi.Param(r, "from"))
	if err != nil {
		return err
	}
	list, err := a.backupsOn(ctx, Draft{State: s}, a.reader(ctx, s, volumes.Named(s, name)), target, name)
	if err != nil {
		return err
	}
	reply := []volumeview.Backup{}
	for _, b := range list {
		reply = append(reply, backupView(b))
	}
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

// restoration is a request to restore the backups of the volume source.
type restoration struct {
	volumeview.RestoreRequest
	source string
}

// place returns the record that gets the data, and the node that unpacks it.
func (q restoration) place(s *store.Snapshot) (e *volumes.Edit, n *object.Node, err error) {
	name := cmp.Or(q.As, q.source)
	switch v := volumes.Named(s, name); {
	case v == nil:
		e, err = volumes.Create(name, nil)
	case q.As != "":
		err = conflict("volume %s exists: --as needs a new name", name)
	default:
		e = volumes.NewEdit(v)
	}
	if err == nil && q.Node != "" {
		n, err = s.Nodes.Find(q.Node)
	}
	if err != nil {
		return nil, nil, err
	}
	n, err = volumes.RestoreNode(s, e.New, n)
	return e, n, err
}

// choose returns the backup that the request names, of a list that has the oldest first.
func (q restoration) choose(list []object.Backup) (b object.Backup, err error) {
	list = slices.DeleteFunc(slices.Clone(list), func(b object.Backup) bool { return !strings.HasPrefix(b.ID, q.Snapshot) })
	switch {
	case len(list) == 0:
		return b, errkind.Errorf(errdefs.ErrNotFound, "the target has no %s of volume %s: see skep volume backups %[2]s", strings.TrimSpace("backup "+q.Snapshot), q.source)
	case len(list) > 1 && q.Snapshot != "":
		return b, httpapi.Invalid("the IDs of %d backups begin with %s: give more of the ID", len(list), q.Snapshot)
	}
	if b = list[len(list)-1]; b.Dump && q.As == "" {
		return b, conflict("this backup of volume %s is the output of its dump command, and cannot replace its files: "+
			"restore it with --as NEWNAME, mount that volume beside the database's, and feed the file in it to the database's client", q.source)
	}
	return b, nil
}

func (a *API) restore(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[volumeview.RestoreRequest](r)
	if err != nil {
		return err
	}
	ctx, q := r.Context(), restoration{req, r.PathValue("name")}
	reply, from, err := a.resolveRestore(ctx, q)
	if err != nil {
		return err
	}
	if q.Node = reply.NodeID; !q.DryRun {
		if err = a.State.Change(ctx, func(_ *store.Snapshot, tx *store.Tx) error { return q.begin(tx, from) }); err != nil {
			return err
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

// resolveRestore finds the node and the backup. That node lists the backups, so it can reach them.
func (a *API) resolveRestore(ctx context.Context, q restoration) (reply volumeview.Restore, from object.VolumeRestore, err error) {
	s, err := a.State.Read(ctx)
	if err != nil {
		return reply, from, err
	}
	target, err := targetOf(ctx, s, q.source, q.From)
	if err != nil {
		return reply, from, err
	}
	e, n, err := q.place(s)
	if err == nil && e.Old == nil {
		err = cmp.Or(checkEdit(s, e), a.checkNames(ctx, s, []string{e.New.Name}))
	}
	if err != nil {
		return reply, from, err
	}
	list, err := a.backupsOn(ctx, Draft{State: s}, n.ID, target, q.source)
	if err != nil {
		return reply, from, err
	}
	b, err := q.choose(list)
	reply = volumeview.Restore{
		Now: time.Now(), Backup: backupView(b), Node: volumes.NodeName(s, n.ID), NodeID: n.ID, Volume: e.New.Name, Replaces: e.New.Home != "", Epoch: e.New.Epoch,
	}
	return reply, object.VolumeRestore{Target: target, Volume: q.source, Snapshot: b.ID}, err
}

func (q restoration) begin(tx *store.Tx, from object.VolumeRestore) error {
	e, n, err := q.place(tx.Base())
	switch {
	case err != nil:
		return err
	case e.Old != nil:
		return volumes.Restore(tx, e.Old, n, from, time.Now())
	}
	e.New.Move = volumes.RestoreMove(n.ID, from, time.Now())
	tx.Create(e.New)
	return checkEdit(tx.Base(), e)
}
