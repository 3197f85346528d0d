package wire

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
)

// NetworkView is what a node knows of the networks that its tasks and standalone
// containers are on, at one version. It is immutable. The next view shares the parts that
// did not change.
type NetworkView struct {
	// Version is the index of the store: see [Networks].
	Version uint64
	// Port is the UDP port of the traffic between nodes ([Swarm.DataPathPort]). It is not
	// part of the messages: the agent fills it in. It is 0 if not known.
	Port uint16
	// Stored says that the view was read from the node's file, which may be some seconds
	// older than the view that the node applied last.
	Stored bool
	// Drained are the tasks of the last [Drained]. The agent fills it in.
	Drained []string
	// Hosts are the nodes of the swarm, by ID.
	Hosts map[string]Host
	// Networks are by ID.
	Networks map[string]*NetworkMembers
	// Edge is by ID. It is nil if there is no such fact.
	Edge map[string]EdgeFact
}

// NetworkMembers is a network with its services and endpoints. Two views share the
// pointer if nothing of it differs.
type NetworkMembers struct {
	Network
	Services  map[string]NetworkService // by ID
	Endpoints map[string]Endpoint       // by ID
}

// Parts returns the complete set of messages for the view, without Port. They are for the node's file,
// which the previous release must be able to read, and so lack [Network.Shown], every [Gap] and the
// [NetworkView.NewFacts].
func (v *NetworkView) Parts() ([]*Networks, error) {
	all := &Networks{Complete: true, Version: v.Version}
	var errs error
	add := func(i NetworkItem) {
		i, err := i.Encoded()
		errs = errors.Join(errs, err)
		all.Items = append(all.Items, i)
	}
	for _, h := range sorted(v.Hosts) {
		add(NetworkItem{Host: &h})
	}
	for _, m := range sorted(v.Networks) {
		n := m.Network
		n.Shown = nil
		add(NetworkItem{Network: &n})
		for _, s := range sorted(m.Services) {
			add(NetworkItem{Service: &s})
		}
		for _, e := range sorted(m.Endpoints) {
			add(NetworkItem{Endpoint: &e})
		}
	}
	for _, f := range sorted(v.Edge) {
		if f.Gap == nil && !f.IsNew() {
			add(NetworkItem{Edge: &f})
		}
	}
	return all.Parts(), errs
}

// NewFacts returns the facts that are [EdgeFact.IsNew].
func (v *NetworkView) NewFacts() (facts []EdgeFact) {
	for _, f := range sorted(v.Edge) {
		if f.IsNew() {
			facts = append(facts, f)
		}
	}
	return facts
}

// sorted returns the entries of a map in the order of their keys.
func sorted[T any](m map[string]T) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for _, k := range slices.Sorted(maps.Keys(m)) {
			if !yield(k, m[k]) {
				return
			}
		}
	}
}

// View assembles the [Networks] messages of one session into views.
type View struct {
	now *NetworkView
	// set is the set whose last part has not come yet, nil if there is none.
	set *draft
	// begun: a complete set was applied.
	begun bool
	// refused are why items were left out, the first few of them.
	refused []error
}

// maxRefused is the most errors that a [View] keeps.
const maxRefused = 10

// draft is the next view while its parts arrive.
type draft struct {
	first *Networks // the first part; Complete and Version are the same in all
	view  NetworkView
	// before is the last view, of which unchanged parts are shared.
	before *NetworkView
	// own are the networks that were copied for the draft and may be changed; hosts and edge say
	// the same of those maps.
	own         map[string]bool
	hosts, edge bool
}

// NewView returns a View that continues from the view before the session, nil if there is
// none. The first set must be complete.
func NewView(now *NetworkView) *View { return &View{now: now} }

// Apply applies the next part. With the last part of a set it returns the new view, before
// that nil. After an error the View must not be used any more, and the session must end. An
// invalid item is no error: it is left out and noted for [View.Refused], so that the node's
// other networks work.
func (v *View) Apply(p *Networks) (*NetworkView, error) {
	if v.set == nil {
		if err := v.begin(p); err != nil {
			return nil, err
		}
	}
	if d := v.set; d.first.Complete != p.Complete || d.first.Version != p.Version {
		return nil, fmt.Errorf("network update %d is incomplete", d.first.Version)
	}
	for i := range p.Items {
		if err := v.set.item(&p.Items[i]); err != nil && len(v.refused) < maxRefused {
			v.refused = append(v.refused, fmt.Errorf("network update %d: %w", p.Version, err))
		}
	}
	if p.More {
		return nil, nil
	}
	v.now, v.set, v.begun = v.set.finish(), nil, true
	return v.now, nil
}

// Refused returns the errors of the items that were left out since the last call.
func (v *View) Refused() error {
	err := errors.Join(v.refused...)
	v.refused = nil
	return err
}

func (v *View) begin(p *Networks) error {
	d := &draft{first: p, before: v.now, own: map[string]bool{}, view: NetworkView{Version: p.Version}}
	if d.before == nil {
		d.before = &NetworkView{}
	}
	switch {
	case p.Complete:
		d.view.Hosts, d.view.Networks, d.hosts = map[string]Host{}, map[string]*NetworkMembers{}, true
	case !v.begun:
		return errors.New("the leader's first network update is not a complete set of networks, but a list of changes")
	case p.Version <= v.now.Version:
		return fmt.Errorf("network update %d is out of order after update %d", p.Version, v.now.Version)
	default:
		d.view.Hosts, d.view.Networks, d.view.Edge = v.now.Hosts, maps.Clone(v.now.Networks), v.now.Edge
	}
	v.set = d
	return nil
}

// finish returns the view. For a complete set it first replaces networks that did not
// change by those of the last view.
func (d *draft) finish() *NetworkView {
	if d.first.Complete {
		for id, now := range d.view.Networks {
			if was := d.before.Networks[id]; was != nil && reflect.DeepEqual(was, now) {
				d.view.Networks[id] = was
			}
		}
	}
	// A pointer into the draft would keep the view before alive, and so all earlier ones.
	return new(d.view)
}

// item applies one item.
func (d *draft) item(i *NetworkItem) error {
	if err := i.check(); err != nil {
		return err
	}
	switch {
	case i.Network != nil:
		d.network(i.Network, i.Gone)
	case i.Host != nil:
		d.host(i.Host, i.Gone)
	case i.Edge != nil:
		d.edgeFact(i.Edge, i.Gone)
	case i.Service != nil:
		return setOnNetwork(d, i.Service.Network, i.Service.ID, i.Service, i.Gone, func(m *NetworkMembers) map[string]NetworkService { return m.Services })
	case i.Endpoint != nil:
		return setOnNetwork(d, i.Endpoint.Network, i.Endpoint.ID, i.Endpoint, i.Gone, func(m *NetworkMembers) map[string]Endpoint { return m.Endpoints })
	}
	return nil
}

func (d *draft) network(n *Network, gone bool) {
	m := d.view.Networks[n.ID]
	switch {
	case gone:
		delete(d.view.Networks, n.ID)
		delete(d.own, n.ID)
	case m == nil:
		d.own[n.ID] = true
		d.view.Networks[n.ID] = &NetworkMembers{Network: *n, Services: map[string]NetworkService{}, Endpoints: map[string]Endpoint{}}
	case !reflect.DeepEqual(m.Network, *n):
		d.members(n.ID).Network = *n
	}
}

func (d *draft) host(h *Host, gone bool) {
	if same(d.view.Hosts, h.ID, h, gone) {
		return
	}
	if !d.hosts {
		d.view.Hosts, d.hosts = maps.Clone(d.view.Hosts), true
	}
	put(d.view.Hosts, h.ID, h, gone)
}

func (d *draft) edgeFact(f *EdgeFact, gone bool) {
	if same(d.view.Edge, f.ID, f, gone) {
		return
	}
	if !d.edge {
		before := d.view.Edge
		d.view.Edge, d.edge = map[string]EdgeFact{}, true
		maps.Copy(d.view.Edge, before)
	}
	put(d.view.Edge, f.ID, f, gone)
}

// setOnNetwork sets or deletes a service or endpoint of a network. Deleting one of a
// network that is not there is no error.
func setOnNetwork[T any](d *draft, network, id string, now *T, gone bool, of func(*NetworkMembers) map[string]T) error {
	m := d.view.Networks[network]
	switch {
	case m == nil && gone:
	case m == nil:
		return fmt.Errorf("network %q is not known", network)
	case !same(of(m), id, now, gone):
		put(of(d.members(network)), id, now, gone)
	}
	return nil
}

func same[T any](all map[string]T, id string, now *T, gone bool) bool {
	was, there := all[id]
	if gone {
		return !there
	}
	return there && reflect.DeepEqual(was, *now)
}

func put[T any](all map[string]T, id string, now *T, gone bool) {
	if gone {
		delete(all, id)
	} else {
		all[id] = *now
	}
}

// members returns a network that the draft may change, and copies it if needed.
func (d *draft) members(id string) *NetworkMembers {
	m := d.view.Networks[id]
	if !d.own[id] {
		m = &NetworkMembers{Network: m.Network, Services: maps.Clone(m.Services), Endpoints: maps.Clone(m.Endpoints)}
		d.own[id], d.view.Networks[id] = true, m
	}
	return m
}
