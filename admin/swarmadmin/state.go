package swarmadmin

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/carotation"
	"skep/store/object"
	"skep/store/unlockkey"
)

// state responds with status 200 in every state, so that a script can poll it.
func (h handlers) state(w http.ResponseWriter, r *http.Request) error {
	info := h.cluster.Swarm.Info(r.Context())
	state := api.SwarmState{State: info.LocalNodeState, NodeID: info.NodeID, Role: roleOf(info), Error: info.Error}
	if info.ControlAvailable {
		h.addSwarm(r.Context(), &state)
	}
	return httpapi.WriteJSON(w, http.StatusOK, state)
}

func roleOf(info swarm.Info) swarm.NodeRole {
	// A manager that has just started has no control yet, but is in its own list of managers.
	isListed := slices.ContainsFunc(info.RemoteManagers, func(p swarm.Peer) bool { return p.NodeID == info.NodeID })
	switch {
	case info.NodeID == "":
		return ""
	case info.ControlAvailable || isListed:
		return swarm.NodeRoleManager
	case info.LocalNodeState == swarm.LocalNodeStateActive:
		return swarm.NodeRoleWorker
	}
	return ""
}

// addSwarm adds the fields that only a manager knows.
func (h handlers) addSwarm(ctx context.Context, state *api.SwarmState) {
	s, err := h.cluster.State.Read(ctx)
	if err != nil {
		state.Error = err.Error()
		return
	}
	c := s.Cluster()
	if c == nil { // the swarm is being created
		return
	}
	hasLeader := !swarmstate.Stale(ctx)
	if !hasLeader && state.Error == "" {
		state.Error = swarmstate.NoLeader
	}
	state.ID = c.ID
	state.Autolock = new(c.Spec.EncryptionConfig.AutoLockManagers)
	state.Managers = managersOf(s, hasLeader)
	state.CARotation = rotationOf(s, c)
	state.AwaitsKey = swarmstate.AwaitsUnlockKey(c)
	state.KeyPending = unlockkey.Pending(c)
	state.NeedOldKey = awaited(unlockkey.NeedOldKey(s))
	if hasHadKey := c.KEKVersion > 0 || len(c.UnlockKey) > 0; hasHadKey && !hasLeader {
		// This manager may have missed a rotation, and an empty list would let its caller delete the previous key.
		state.NeedOldKey = awaited(slices.Collect(s.Managers()))
	}
}

func managersOf(s *store.Snapshot, hasLeader bool) []api.SwarmManager {
	managers := swarmstate.ListOf(s.Nodes.All(), swarmstate.Replicated, func(n *object.Node) api.SwarmManager {
		state := string(n.ManagerStatus.Reachability)
		switch {
		case !hasLeader: // only a leader updates the stored states
			state = string(swarm.ReachabilityUnknown)
		case n.ManagerStatus.Leader:
			state = "leader"
		}
		return api.SwarmManager{ID: n.ID, Hostname: n.Description.Hostname, Addr: n.ManagerStatus.Addr, State: state}
	})
	slices.SortStableFunc(managers, func(a, b api.SwarmManager) int { return cmp.Compare(a.Hostname, b.Hostname) })
	return managers
}

func rotationOf(s *store.Snapshot, c *object.Cluster) *api.CARotation {
	return &api.CARotation{InProgress: swarmstate.ClusterInfo(c).RootRotationInProgress, WaitingFor: awaited(carotation.Awaited(c, s.Nodes.All()))}
}

// awaited names nodes, sorted by host name. The list is never nil.
func awaited(nodes []*object.Node) []api.AwaitedNode {
	named := []api.AwaitedNode{}
	for _, n := range nodes {
		named = append(named, api.AwaitedNode{ID: n.ID, Hostname: n.Description.Hostname})
	}
	slices.SortStableFunc(named, func(a, b api.AwaitedNode) int { return cmp.Compare(a.Hostname, b.Hostname) })
	return named
}
