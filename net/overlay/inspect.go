// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"context"

	"github.com/containerd/errdefs"

	"skep/net/link"
	"skep/store/errkind"
)

// State is the state of a network in the kernel.
type State struct {
	Namespace string
	// Programmed is the number of correct forwarding entries, neighbours included.
	Programmed int
	// Missing are entries that are missing or wrong, and Superfluous those that should
	// not exist.
	Missing, Superfluous []link.Entry
	// Faults describes all other differences.
	Faults []string
	// Text has the whole state, in the manner of the ip, bridge and nft commands.
	Text string
}

// Inspect compares the kernel with the wanted configuration of a network. It changes
// nothing.
func (o *Overlay) Inspect(ctx context.Context, network string) (State, error) {
	s, err := o.lockSegment(ctx, network)
	if err != nil {
		return State{}, err
	}
	if s == nil {
		return State{}, errkind.Errorf(errdefs.ErrNotFound, "network %s is not on this node", network)
	}
	defer s.unlock()
	ends := o.endpointsOf(s.id)
	wantedFDB, _ := planFDB(s.net, ends)
	have, err := s.observe(o.table, ends)
	if err != nil {
		return State{}, err
	}
	d := compare(planLayout(s.net, ends, o.table), wantedFDB, s.peersKnown, have)
	st := State{
		Namespace: s.path, Missing: append(d.set, d.hostSet...), Superfluous: append(d.drop, d.hostDrop...),
		Faults: d.faults, Text: have.String(),
	}
	if !link.Pinned(s.path) {
		st.Faults = append(st.Faults, "the namespace is missing")
	}
	st.Programmed = len(wantedFDB.neighbours) + len(wantedFDB.vteps) - len(d.set)
	return st, nil
}
