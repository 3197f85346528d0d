package volumeapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"time"

	"skep/admin/api"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/volumeapi/volumecheck"
	"skep/store"
	"skep/store/custody"
	"skep/store/object"
	"skep/store/volumes"
)

// The swarm's default options are stored with the swarm. The leader applies them to the volumes (store/volumes/defaults.go).

// probeVolume is the name under which a default target is tried. No backup is written.
const probeVolume = "skep-defaults"

func (a *API) showDefaults(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, api.VolumeDefaults{Options: httpapi.OrEmpty(volumes.SwarmDefaults(s))})
}

func (a *API) updateDefaults(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	req, err := httpapi.Decode[api.VolumeUpdateRequest](r)
	if err != nil {
		return err
	}
	s, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	if err = planDefaults(ctx, store.Begin(s), req); err != nil {
		return err
	}
	// A directory has to exist only on the nodes that have volumes, and their backups report it if it does not.
	target, draft := req.Set["backup"], Draft{State: s}
	if target != "" && !isFolder(draft.secret(target)) {
		if _, err = a.listOnTarget(ctx, draft, a.reader(ctx, s, nil), target, probeVolume, true); err != nil {
			return err
		}
	}
	if err = a.State.Change(ctx, func(_ *store.Snapshot, tx *store.Tx) error { return planDefaults(ctx, tx, req) }); err != nil {
		return err
	}
	return a.showDefaults(w, r)
}

func planDefaults(ctx context.Context, tx *store.Tx, req api.VolumeUpdateRequest) error {
	s := tx.Base()
	former := volumes.SwarmDefaults(s)
	options := maps.Clone(former)
	for _, key := range req.Remove {
		if _, ok := former[key]; !ok {
			return httpapi.Invalid("the swarm has no default for the option %q", key)
		}
		delete(options, key)
	}
	options = withOptions(options, req.Set)
	if err := volumes.CheckDefaults(options); err != nil || maps.Equal(options, former) {
		return err
	}
	if target := options["backup"]; target != "" && target != former["backup"] {
		_, unusable := Draft{State: s}.resolve(ctx, target, "")
		if err := cmp.Or(unusable, hostaccess.CheckNewTarget(s, target, "")); err != nil {
			return err
		}
		tx.There(volumes.SecretNamed(s, target))
		custody.MarkTarget(tx, target)
	}
	c := object.Copy(s.Cluster())
	c.VolumeDefaults = options
	tx.Update(c)
	return nil
}

// listNotes replies with the data that has no second place, where that is no problem.
func (a *API) listNotes(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Swarm.Replica() // status must not wait for a leader
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(append(volumecheck.Notes(s, time.Now()), a.unrecordedNotes(r.Context(), s)...)))
}
