package stackapi

import (
	"cmp"
	"net/http"
	"reflect"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/stackstate"
	"skep/store"
	"skep/store/object"
)

// Some choices of a deploy cannot be derived from the Compose file again, but must stay the same in later deploys, from
// any client. The swarm stores them for each stack as its decisions ([object.Decisions]). Examples are whether a mount
// has become a volume or a bind mount, and ReadAs, which says whether the file is read as a Compose project or as a
// Swarm stack file.

// showDecisions replies with a stack's decisions. For an unknown stack they are empty.
func (a *API) showDecisions(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, stackstate.Decisions(s, r.PathValue("name")))
}

// checkDecisions validates the decisions that a client has sent.
func checkDecisions(sent object.Decisions) error {
	switch sent.ReadAs {
	case "", object.ComposeProject, object.SwarmStackFile:
		return nil
	}
	return httpapi.Invalid("Decided.ReadAs: %.40q is neither %s nor %s", sent.ReadAs, object.ComposeProject, object.SwarmStackFile)
}

// mergedDecisions returns a stack's decisions after a deploy. A client need not send any, so the caller also passes
// inferred, the decisions that can be derived from the specs.
func mergedDecisions(before, sent, inferred object.Decisions) object.Decisions {
	after := before
	after.DependsOn = sent.DependsOn
	if before.ReadAs != object.ComposeProject { // a Compose project never becomes a stack file again
		after.ReadAs = cmp.Or(sent.ReadAs, inferred.ReadAs)
	}
	return after
}

// putDecisions stores the decisions of a stack, unless they are unchanged.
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
