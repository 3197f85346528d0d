package swarmapi

import (
	"context"
	"fmt"
	"net/http"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// StackFiles serves the files of stacks.
type StackFiles struct {
	Router *httpapi.Router
	State  *swarmstate.State
}

// Routes returns the routes for clients. Viewers may read a file, as they may the variables of services.
func (a *StackFiles) Routes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /skep/stacks/{name}/file", a.show),
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/file", a.keep),
	}
}

func (a *StackFiles) show(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	name := r.PathValue("name")
	file := api.StackFile{NotKept: whyNotKept(s, "")}
	now := digests(s, name)
	if o, ok := s.Stacks.Get(name); ok && len(now) > 0 {
		file = api.StackFile{Compose: o.Compose, By: o.By, Deployed: o.UpdatedAt, Since: changes(o.Services, now)}
		file.Variables, file.Missing = variablesFor(o.Variables, admin.Caller(r.Context()).Role)
	}
	if admin.Caller(r.Context()).Role < admin.Admin && hasSecretData(file.Compose) {
		file = api.StackFile{NotKept: "it has the content of a secret, so only admins see it"}
	}
	return httpapi.WriteJSON(w, http.StatusOK, file)
}

// keep stores the file of a stack that has just been deployed. The reply says if it did not.
func (a *StackFiles) keep(w http.ResponseWriter, r *http.Request) error {
	sent, err := httpapi.Decode[api.StackFile](r)
	if err != nil {
		return err
	}
	if sent.Compose == "" {
		return httpapi.Invalid("Compose is empty: want the text of the stack's file")
	}
	name := r.PathValue("name")
	admin.NameObject(r.Context(), name)
	var reply api.StackFile
	err = a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		if reply.NotKept = whyNotKept(s, sent.Compose); reply.NotKept != "" {
			return nil
		}
		caller := admin.Caller(r.Context())
		old, hasFile := s.Stacks.Get(name)
		hasAdminsValues := hasFile && old.Variables != nil && old.Variables.AdminOnly
		if caller.Role < admin.Admin && (hasAdminsValues || hostaccess.IsAdminsStack(s, name)) {
			reply.NotKept = "the stack has access to the host or an admin's variables, so only admins replace its file"
			return nil
		}
		o := &object.Stack{ID: name, Compose: sent.Compose, By: caller.Name, Services: digests(s, name)}
		reply.VariablesNotKept = keepVariables(s, o, sent, caller.Role)
		return put(tx, o)
	})
	if err != nil {
		return err
	}
	sweepStackFiles(r.Context(), a.State) // the stack may have been removed meanwhile
	return httpapi.WriteJSON(w, http.StatusOK, reply)
}

func put(tx *store.Tx, o *object.Stack) error {
	if len(o.Services) == 0 {
		return errkind.Errorf(errdefs.ErrNotFound, "stack %.200s has no services: deploy it first", o.ID)
	}
	if old, ok := tx.Base().Stacks.Get(o.ID); ok {
		o.Meta = old.Meta
		tx.Update(o)
	} else {
		tx.Create(o)
	}
	return nil
}

func whyNotKept(s *store.Snapshot, text string) string {
	if len(text) > api.MaxStackFile {
		return fmt.Sprintf("it has more than %d KiB", api.MaxStackFile>>10)
	}
	return levelTooLow(s, "files", &object.Stack{ID: "any"})
}

// levelTooLow says why the swarm cannot store a stack yet. It is empty if the swarm can.
func levelTooLow(s *store.Snapshot, what string, o *object.Stack) string {
	needs, has := object.Needs(o), s.Cluster().Level()
	if has >= needs {
		return ""
	}
	return fmt.Sprintf("%s need format level %d, and the swarm has level %d. The level rises when all managers have run this version for a week, "+
		"or at once with \"skep swarm level --raise\", after which you cannot downgrade", what, needs, has)
}

// sweepStackFiles removes the files of stacks that have no services. Call it after a service was removed: in the
// same transaction, two clients that remove the last two services would each see the other's. If it
// fails, the next call removes the files, and until then they are not shown.
func sweepStackFiles(ctx context.Context, state *swarmstate.State) {
	err := state.Change(context.WithoutCancel(ctx), func(s *store.Snapshot, tx *store.Tx) error {
		used := map[string]bool{}
		for o := range s.Services.All() {
			if !o.PendingDelete {
				used[o.Spec.Labels[api.StackLabel]] = true
			}
		}
		for o := range s.Stacks.All() {
			if !used[o.ID] {
				tx.Delete(o)
			}
		}
		return nil
	})
	if err != nil {
		state.Logger.WarnContext(ctx, "kept the file of a removed stack", "err", err)
	}
}
