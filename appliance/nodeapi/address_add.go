package nodeapi

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/holders"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// surveyTime limits the questions to all nodes, of which maxSurveys are open at a time.
	surveyTime = 10 * time.Second
	maxSurveys = 32
	// takeTime is how long a request waits for a node to take the new address.
	takeTime = 10 * time.Second
)

func (a addressAPI) add(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	req, err := api.Decode[api.NewAddress](r)
	if err != nil {
		return err
	}
	addr, err := parse(req.Address)
	if err != nil {
		return err
	}
	admin.NameObject(ctx, addr.String())
	o, notes, err := a.examine(ctx, addr, req.Constraints)
	if err != nil {
		return err
	}
	err = a.state.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		tx.Create(swarmstate.Clone(o))
		return checkRoom(s, addr)
	})
	if err != nil {
		return err
	}
	shown := a.awaitHolder(ctx, o.ID)
	shown.Notes = append(slices.DeleteFunc(notes, func(note string) bool { return slices.Contains(shown.Notes, note) }), shown.Notes...)
	return api.Reply(w, shown)
}

// examine returns a new address with its candidates, and warnings about it.
func (a addressAPI) examine(ctx context.Context, addr netip.Addr, expressions []string) (*object.Address, []string, error) {
	if len(expressions) > maxConstraints {
		return nil, nil, invalid("a floating IP may have at most %d constraints", maxConstraints)
	}
	constraints, err := object.ParseConstraints(expressions)
	if err != nil {
		return nil, nil, invalid("--constraint: %v", err)
	}
	s, err := a.state.Read(ctx)
	if err == nil {
		err = checkRoom(s, addr)
	}
	if err != nil {
		return nil, nil, err
	}
	all := a.surveyAll(ctx, s, addr, constraints)
	o := &object.Address{ID: addr.String(), Constraints: expressions}
	if o.Candidates, err = candidatesOf(addr, all); err != nil {
		return nil, nil, err
	}
	eligible := holders.Eligible(s, o)
	if len(eligible) == 0 {
		return nil, nil, invalid("no node in the subnet of %s meets the constraints %s: run 'docker node inspect' to see a node's labels", addr, strings.Join(expressions, ", "))
	}
	return o, warnings(all, eligible), a.probe(ctx, addr, eligible[0])
}

// surveyAll asks the nodes that meet the constraints first, because the time may not suffice for all. The
// leader asks the others later.
func (a addressAPI) surveyAll(ctx context.Context, s *store.Snapshot, addr netip.Addr, constraints []object.Constraint) []surveyed {
	var all, others []surveyed
	for n := range s.Nodes.All() {
		if v := (surveyed{node: n, missing: holders.Unable(s, n)}); object.Match(constraints, n) {
			all = append(all, v)
		} else {
			others = append(others, v)
		}
	}
	all = append(all, others...)
	ctx, cancel := context.WithTimeout(ctx, surveyTime)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(maxSurveys)
	for i := range all {
		if v := &all[i]; v.missing == "" {
			g.Go(func() (err error) {
				if v.survey, err = a.nodes.ask(ctx, v.node.ID, question{Address: addr}); err != nil {
					v.missing = "does not respond"
				}
				return nil
			})
		}
	}
	_ = g.Wait() // none fails
	return all
}

// probe refuses an address that a machine on the node's segment has.
func (a addressAPI) probe(ctx context.Context, addr netip.Addr, n *object.Node) error {
	ctx, cancel := context.WithTimeout(ctx, surveyTime)
	defer cancel()
	s, err := a.nodes.ask(ctx, n.ID, question{Address: addr, Probe: true})
	switch {
	case err != nil:
		return errkind.Errorf(errdefs.ErrUnavailable, "node %s cannot find out whether %s is in use: %v", holders.Name(n), addr, err)
	case s.Taken != "":
		return conflict("%s is in use: the machine with the MAC address %s responds to it. Choose an unused address outside the range of the DHCP server", addr, s.Taken)
	}
	return nil
}

// awaitHolder returns the address once its holder has confirmed it, or else as it is after takeTime.
func (a addressAPI) awaitHolder(ctx context.Context, id string) api.Address {
	shown := api.Address{Address: id}
	for end := time.Now().Add(takeTime); shown.Card == "" && time.Now().Before(end) && pace.Pause(ctx, 50*time.Millisecond) == nil; {
		s, err := a.state.Swarm.Replica()
		if err != nil {
			break
		}
		if o, ok := s.Addresses.Get(id); ok {
			shown = a.show(ctx, s, o)
		}
	}
	return shown
}
