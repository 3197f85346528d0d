package stackapi

import (
	"cmp"
	"net/http"
	"reflect"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/object"
)

// showDecisions replies with what the deploys of a stack have settled. That is nothing for an unknown stack.
func (a *API) showDecisions(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, swarmstate.Decisions(s, r.PathValue("name")))
}

// checkDecisions refuses decisions of a client that no deploy could have made.
func checkDecisions(sent object.Decisions) error {
	switch sent.ReadAs {
	case "", object.ComposeProject, object.SwarmStackFile:
		return nil
	}
	return httpapi.Invalid("Decided.ReadAs: %.40q is neither %s nor %s", sent.ReadAs, object.ComposeProject, object.SwarmStackFile)
}

// merged returns a stack's decisions after a deploy whose client has sent some. An older client sends none, so they
// are read from its specs, and given as shown.
func merged(before, sent, shown object.Decisions) object.Decisions {
	after := before
	after.DependsOn = sent.DependsOn
	if before.ReadAs != object.ComposeProject { // a project stays one
		after.ReadAs = cmp.Or(sent.ReadAs, shown.ReadAs)
	}
	return after
}

// putDecisions stores the decisions of a stack, unless it has them already.
func putDecisions(tx *store.Tx, next *object.StackDecisions) {
	old, exists := tx.Base().StackDecisions.Get(next.ID)
	if !exists {
		tx.Create(next)
		return
	}
	next.Meta = old.Meta
	if !reflect.DeepEqual(old, next) {
		tx.Update(next)
	}
}
