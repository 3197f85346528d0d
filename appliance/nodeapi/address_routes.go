package nodeapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/holders"
	"skep/store/object"
)

// confirmTime is how long a holder has to confirm its address for a list.
const confirmTime = 3 * time.Second

// AddressRoutes returns the routes below /skep/addresses. Changes are for admins.
func AddressRoutes(swarm swarmstate.Source, nodes AddressClient, logger *slog.Logger) []api.Route {
	a := addressAPI{nodes, &swarmstate.State{Swarm: swarm, Logger: logger}}
	return []api.Route{
		{Pattern: "GET /skep/addresses", Role: admin.Viewer, Callers: api.ClientCallers, Handle: a.list},
		{Pattern: "POST /skep/addresses", Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: a.add},
		{Pattern: "DELETE /skep/addresses/{address}", Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: a.remove},
	}
}

type addressAPI struct {
	nodes AddressClient
	state *swarmstate.State
}

func (a addressAPI) list(w http.ResponseWriter, r *http.Request) error {
	s, err := a.state.Read(r.Context())
	if err != nil {
		return err
	}
	all := slices.SortedFunc(s.Addresses.All(), func(x, y *object.Address) int { return addressOf(x).Compare(addressOf(y)) })
	shown := make([]api.Address, len(all))
	var asking sync.WaitGroup
	for i, o := range all {
		asking.Go(func() { shown[i] = a.show(r.Context(), s, o) })
	}
	asking.Wait()
	return api.Reply(w, shown)
}

func addressOf(o *object.Address) netip.Addr {
	a, _ := netip.ParseAddr(o.ID) // it was checked when it was added
	return a
}

// show describes an address, and asks its holder whether it has it.
func (a addressAPI) show(ctx context.Context, s *store.Snapshot, o *object.Address) api.Address {
	status := holders.StatusOf(s, o)
	shown := api.Address{
		Address: o.ID, Constraints: o.Constraints, Holder: status.Holder,
		Candidates: []string{}, Notes: slices.Concat(status.Lacks, status.Reasons),
	}
	if caveat := holders.Caveat(s, o); caveat != "" {
		shown.Notes = append(shown.Notes, caveat)
	}
	for _, n := range holders.Eligible(s, o) {
		shown.Candidates = append(shown.Candidates, holders.Name(n))
	}
	slices.Sort(shown.Candidates)
	if n, ok := s.Nodes.Get(o.Holder); ok && status.Holder != "" {
		shown.Since = time.Unix(0, o.Since).UTC()
		a.confirm(ctx, n, addressOf(o), &shown)
	}
	return shown
}

func (a addressAPI) confirm(ctx context.Context, holder *object.Node, addr netip.Addr, shown *api.Address) {
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	v, err := a.nodes.ask(ctx, holder.ID, question{Address: addr})
	shown.Card = v.Card
	switch {
	case err != nil:
		shown.Notes = append(shown.Notes, "the node that holds it does not respond")
	case v.Trouble != "":
		shown.Notes = append(shown.Notes, v.Trouble)
	case v.Card == "":
		shown.Notes = append(shown.Notes, "the node that holds it has not added it to a network interface yet")
	}
	if v.NoSites != "" {
		shown.Notes = append(shown.Notes, "on the node that holds it, "+v.NoSites)
	}
	if v.NoAPI != "" && holder.ManagerStatus != nil {
		shown.Notes = append(shown.Notes, apiNote(holder, v.NoAPI))
	}
}

func (a addressAPI) remove(_ http.ResponseWriter, r *http.Request) error {
	addr, err := parse(r.PathValue("address"))
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), addr.String())
	return a.state.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		o, ok := s.Addresses.Get(addr.String())
		if !ok {
			return errkind.Errorf(errdefs.ErrNotFound, "floating IP %s not found: run 'skep address ls' to list them", addr)
		}
		tx.Delete(o)
		return nil
	})
}
