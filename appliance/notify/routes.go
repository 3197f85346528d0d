package notify

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/admin/problems"
	"skep/store"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/object"
)

// maxNotifiers limits the notifiers of a swarm.
const maxNotifiers = 16

// Routes returns the routes below /skep/notifiers. All are for admins.
func (s *Service) Routes(swarm swarmstate.Source) []api.Route {
	a := routes{s, &swarmstate.State{Swarm: swarm, Logger: s.Logger}}
	return []api.Route{
		{Pattern: "GET /skep/notifiers", Role: admin.Admin, Callers: api.ClientCallers, Handle: a.list},
		{Pattern: "POST /skep/notifiers", Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: a.add},
		{Pattern: "DELETE /skep/notifiers/{name}", Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: a.remove},
		{Pattern: "POST /skep/notifiers/{name}/test", Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: a.test},
	}
}

type routes struct {
	service *Service
	state   *swarmstate.State
}

func show(n *object.Notifier) api.Notifier {
	shown := api.Notifier{Name: n.Name, Format: n.Format, Server: serverOf(n), Told: len(n.Told), Error: n.Error, Interval: time.Duration(n.Heartbeat)}
	if n.Error != "" {
		shown.Failing = time.Unix(0, n.Failing).UTC()
	}
	return shown
}

func (a routes) list(w http.ResponseWriter, r *http.Request) error {
	s, err := a.state.Read(r.Context())
	if err != nil {
		return err
	}
	all := swarmstate.ListOf(s.Notifiers.All(), func(*object.Notifier) bool { return true }, show)
	if slices.ContainsFunc(all, func(n api.Notifier) bool { return n.Interval != 0 }) {
		holding := slices.DeleteFunc(problems.Everywhere(a.service.Facts(r.Context())), func(p problems.Problem) bool { return !holdsPings(p, s) })
		for i := range all {
			if all[i].Interval != 0 {
				all[i].Told = len(holding)
			}
		}
	}
	slices.SortFunc(all, func(x, y api.Notifier) int { return cmp.Compare(x.Name, y.Name) })
	return api.Reply(w, all)
}

func (a routes) add(w http.ResponseWriter, r *http.Request) error {
	req, err := api.Decode[api.NewNotifier](r)
	if err != nil {
		return err
	}
	checked, err := newNotifier(req)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	var n *object.Notifier
	err = a.state.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		if s.Notifiers.Len() >= maxNotifiers {
			return errkind.Errorf(errdefs.ErrConflict, "the swarm has %d notifiers, and that is the limit: remove one first", maxNotifiers)
		}
		if named(s, checked.Name) != nil {
			return errkind.Errorf(errdefs.ErrConflict, "notifier %s already exists: remove it first, or choose another name", checked.Name)
		}
		n = swarmstate.Clone(checked)
		n.ID = ident.NewID()
		n.Name = cmp.Or(n.Name, freeName(s, n.Format))
		tx.Create(n)
		return nil
	})
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), n.Name)
	return api.Reply(w, show(n))
}

// freeName returns base, with a number if that name is taken.
func freeName(s *store.Snapshot, base string) string {
	name := base
	for i := 2; named(s, name) != nil; i++ {
		name = fmt.Sprintf("%s-%d", base, i)
	}
	return name
}

func named(s *store.Snapshot, name string) *object.Notifier {
	for n := range s.Notifiers.All() {
		if strings.EqualFold(n.Name, name) {
			return n
		}
	}
	return nil
}

func find(s *store.Snapshot, r *http.Request) (*object.Notifier, error) {
	name := r.PathValue("name")
	if err := api.CheckNotifierName(name); err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	admin.NameObject(r.Context(), name)
	if n := named(s, name); n != nil {
		return n, nil
	}
	return nil, errkind.Errorf(errdefs.ErrNotFound, "notifier %s not found; run 'skep notify ls' to list the notifiers", name)
}

func (a routes) remove(_ http.ResponseWriter, r *http.Request) error {
	return a.state.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		n, err := find(s, r)
		if err == nil {
			tx.Delete(n)
		}
		return err
	})
}

// test posts from this manager, and leaves the record alone.
func (a routes) test(w http.ResponseWriter, r *http.Request) error {
	s, err := a.state.Read(r.Context())
	if err != nil {
		return err
	}
	n, err := find(s, r)
	if err != nil {
		return err
	}
	if s.Rehearsal() {
		return errkind.Errorf(errdefs.ErrConflict, "this swarm is a restore test, so it sends no alerts")
	}
	var answer api.NotifierAnswer
	if n.Heartbeat != 0 {
		answer, err = a.service.ping(r.Context(), n, "this is a test")
	} else {
		answer, err = a.service.post(r.Context(), n, testMessage(a.service.Name(), time.Now()))
	}
	if err != nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "%s", strings.TrimSuffix(err.Error()+": "+answer.Body, ": "))
	}
	return api.Reply(w, answer)
}
