package volumeapi

import (
	"context"
	"net/http"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

func (a *API) verify(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.VerifyRequest](r)
	if err != nil {
		return err
	}
	id, err := a.toVerify(r.Context(), r.PathValue("name"), req.Snapshot)
	if err != nil {
		return err
	}
	return a.change(w, r, func(tx *store.Tx, v *object.Volume) error {
		if err := checkVerifiable(tx.Base(), v); err != nil {
			return err
		}
		v = object.Copy(v)
		v.Backup.VerifyAsked++
		v.Backup.VerifySnapshot = id
		tx.Update(v)
		return nil
	})
}

func checkVerifiable(s *store.Snapshot, v *object.Volume) error {
	if err := checkHasBackups(s, v); err != nil {
		return err
	}
	switch {
	case v.Home == "" || v.Removing || v.Rival != "" || v.Move != nil || volumes.Lost(s, v):
		return conflict("the home of volume %s verifies its backups, and its state is %q: see skep status, or restore one with --as NEWNAME", v.Name, state(s, v))
	case !volumes.TriesBackups(s, v.Home):
		return conflict("node %s, the home of volume %s, runs a version of Skep that cannot verify backups: update it", volumes.NodeName(s, v.Home), v.Name)
	}
	return nil
}

// toVerify returns the whole ID of the backup that a prefix names, or of the volume's newest.
func (a *API) toVerify(ctx context.Context, name, prefix string) (string, error) {
	s, err := a.State.Read(ctx)
	if err != nil {
		return "", err
	}
	v, err := find(s, name)
	if err == nil {
		err = checkVerifiable(s, v)
	}
	if err != nil {
		return "", err
	}
	// If the target has lost the last backup, the verification has to find that out.
	if prefix == "" && v.Backup.Last != nil {
		return v.Backup.Last.ID, nil
	}
	list, err := a.backupsOn(ctx, Draft{State: s}, v.Home, v.Target, name)
	if err != nil {
		return "", err
	}
	sh := newShelf(s, name, list)
	if prefix == "" {
		own := sh.only(sh.own)
		if len(own) == 0 {
			return "", conflict("volume %s has no backup yet: run skep volume backup %[1]s", name)
		}
		return own[len(own)-1].ID, nil
	}
	b, err := sh.named(prefix)
	if err == nil && !sh.own(b) {
		// An operator chooses the service's image, which would get to read another's data.
		err = forAdmins(ctx, "verifying a backup of "+sh.view(b).Origin)
	}
	return b.ID, err
}
