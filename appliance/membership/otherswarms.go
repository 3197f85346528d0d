package membership

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/membership/address"
	"skep/appliance/wire/control"
	"skep/store"
	"skep/store/pace"
)

// A reinstalled machine whose node file has swarm.init creates a second swarm. To the first swarm it only looks down,
// so managers check which swarm responds at the addresses of absent members.

const (
	otherSwarmInterval = 10 * time.Second
	// maxOtherSwarmProbes limits the new addresses in one check, for large outages.
	maxOtherSwarmProbes = 16
)

// OtherSwarms returns, by node ID, the ID of another swarm that responds at a member's address. Only managers know any.
func (m *Membership) OtherSwarms() (found map[string]string) {
	if s := m.session.Load(); s != nil {
		found, _ = s.survey.otherSwarms.get()
	}
	return found
}

func (v *survey) watchOtherSwarms(ctx context.Context) {
	if v.keys.State().Rehearsal { // it must not contact the real machines
		return
	}
	for pace.Pause(ctx, otherSwarmInterval) == nil {
		var absent map[string]string
		if role, err := v.reports.manager(); err == nil {
			absent = absentMembers(role.Member.Snapshot(), role.Member.Leader() != "")
		}
		v.otherSwarms.set(v.findOtherSwarms(ctx, absent))
	}
}

// absentMembers returns the control addresses of the members that are not ready, by node ID. Without a leader nobody
// updates the nodes' states, so it includes all managers.
func absentMembers(snap *store.Snapshot, hasLeader bool) map[string]string {
	absent := map[string]string{}
	for n := range snap.Nodes.All() {
		isReady := n.Status.State == swarm.NodeStateReady
		switch {
		case n.ManagerStatus != nil && (!isReady || !hasLeader):
			absent[n.ID] = n.ManagerStatus.Addr
		case !isReady && n.Status.Addr != "":
			absent[n.ID] = address.WithPort(n.Status.Addr)
		}
	}
	return absent
}

func (v *survey) findOtherSwarms(ctx context.Context, absent map[string]string) map[string]string {
	own := v.keys.State().ClusterID
	before, _ := v.otherSwarms.get()
	found := map[string]string{}
	var mu sync.Mutex
	var probes sync.WaitGroup
	for node, addr := range absent {
		if isSampled := rand.IntN(len(absent)) < maxOtherSwarmProbes; !isSampled && before[node] == "" {
			continue
		}
		probes.Go(func() {
			if id := control.SwarmAt(ctx, addr); id != "" && id != own {
				mu.Lock()
				defer mu.Unlock()
				found[node] = id
			}
		})
	}
	probes.Wait()
	return found
}
