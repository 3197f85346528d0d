package skepapi

import (
	"net/http"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
)

// These handlers serve "skep status ack" and "unack". A user can accept a warning of "skep status" that they know of,
// so that it no longer alerts. The acceptances are stored in the swarm's cluster object. Package problems has the
// rules.

// listAccepted replies with the acceptances that are in force.
func (a *MonitorAPI) listAccepted(w http.ResponseWriter, r *http.Request) error {
	f := a.Facts(r.Context(), a.State.Info(r.Context()))
	return httpapi.WriteJSON(w, http.StatusOK, problems.Acceptances(f, problems.All(f)))
}

// accept accepts a problem that exists now.
func (a *MonitorAPI) accept(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[problems.AcceptRequest](r)
	if err != nil {
		return err
	}
	return a.changeAccepted(w, r, req.Problem, func(f problems.Facts, stored []object.Acceptance) ([]object.Acceptance, problems.Accepted, error) {
		return problems.Accept(stored, problems.All(f), req, admin.Caller(r.Context()).Name, f.Now)
	})
}

// unaccept ends the acceptance of a problem.
func (a *MonitorAPI) unaccept(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("problem")
	return a.changeAccepted(w, r, name, func(f problems.Facts, stored []object.Acceptance) ([]object.Acceptance, problems.Accepted, error) {
		return problems.Unaccept(stored, problems.Acceptances(f, problems.All(f)), name)
	})
}

// acceptedChange returns the swarm's next acceptances, and the one that it has added or removed.
type acceptedChange func(f problems.Facts, stored []object.Acceptance) ([]object.Acceptance, problems.Accepted, error)

// changeAccepted applies change to the stored acceptances, and replies with the one that was added or removed. name
// is the problem as the user has named it.
func (a *MonitorAPI) changeAccepted(w http.ResponseWriter, r *http.Request, name string, change acceptedChange) error {
	ctx := r.Context()
	admin.NameObject(ctx, name)
	// This refuses a worker, and brings the facts up to date with the leader.
	if _, err := a.State.Read(ctx); err != nil {
		return err
	}
	facts := a.Facts(ctx, a.State.Info(ctx))
	var changed problems.Accepted
	err := a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) (err error) {
		cluster := swarmstate.Clone(s.Cluster())
		if cluster.Accepted, changed, err = change(facts, cluster.Accepted); err != nil {
			return err
		}
		if len(cluster.Accepted) == 0 {
			cluster.Accepted = nil // an empty list is stored as no list
		}
		tx.Update(cluster)
		return nil
	})
	if err != nil {
		return err
	}
	admin.NameObject(ctx, changed.ID+" "+string(changed.Kind))
	return httpapi.WriteJSON(w, http.StatusOK, changed)
}
