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

// These handlers serve "skep status ack" and "unack". A user can acknowledge a warning of "skep status" that they know
// of, so that it no longer alerts. The acknowledgements are stored in the swarm's cluster object. Package problems has
// the rules.

// listAcknowledgements replies with the acknowledgements that are in force.
func (a *MonitorAPI) listAcknowledgements(w http.ResponseWriter, r *http.Request) error {
	f := a.Facts(r.Context(), a.State.Info(r.Context()))
	return httpapi.WriteJSON(w, http.StatusOK, problems.Acknowledgements(f, problems.All(f)))
}

// acknowledge stores the acknowledgement of a problem that exists now.
func (a *MonitorAPI) acknowledge(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[problems.AcknowledgeRequest](r)
	if err != nil {
		return err
	}
	return a.changeAcknowledgements(w, r, req.Problem, func(f problems.Facts, stored []object.Acknowledgement) ([]object.Acknowledgement, problems.Acknowledgement, error) {
		return problems.Acknowledge(stored, problems.All(f), req, admin.Caller(r.Context()).Name, f.Now)
	})
}

// unacknowledge ends the acknowledgement of a problem.
func (a *MonitorAPI) unacknowledge(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("problem")
	return a.changeAcknowledgements(w, r, name, func(f problems.Facts, stored []object.Acknowledgement) ([]object.Acknowledgement, problems.Acknowledgement, error) {
		return problems.Unacknowledge(stored, problems.Acknowledgements(f, problems.All(f)), name)
	})
}

// ackChange returns the swarm's next acknowledgements, and the one that it has added or removed.
type ackChange func(f problems.Facts, stored []object.Acknowledgement) ([]object.Acknowledgement, problems.Acknowledgement, error)

// changeAcknowledgements applies change to the stored acknowledgements, and replies with the one that was added or
// removed. name is the problem as the user has named it.
func (a *MonitorAPI) changeAcknowledgements(w http.ResponseWriter, r *http.Request, name string, change ackChange) error {
	ctx := r.Context()
	admin.NameObject(ctx, name)
	// This refuses a worker, and brings the facts up to date with the leader.
	if _, err := a.State.Read(ctx); err != nil {
		return err
	}
	facts := a.Facts(ctx, a.State.Info(ctx))
	var changed problems.Acknowledgement
	err := a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) (err error) {
		cluster := swarmstate.Clone(s.Cluster())
		if cluster.Acknowledged, changed, err = change(facts, cluster.Acknowledged); err != nil {
			return err
		}
		if len(cluster.Acknowledged) == 0 {
			cluster.Acknowledged = nil // an empty list is stored as no list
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
