package nodeapi

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/appliance/manager/rebalancer"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

// RebalanceRoutes returns POST /skep/services/{id}/rebalance. It begins one move, which needs no format level.
// With detach=true it stores a request instead, and the leader makes all moves.
func RebalanceRoutes(swarm swarmstate.Source, logger *slog.Logger) []api.Route {
	state := &swarmstate.State{Swarm: swarm, Logger: logger}
	handle := func(w http.ResponseWriter, r *http.Request) error { return rebalance(state, w, r) }
	return []api.Route{
		{Pattern: "POST /skep/services/{id}/rebalance", Role: admin.Operator, Audited: true, Callers: api.ClientCallers, Handle: handle},
	}
}

func rebalance(state *swarmstate.State, w http.ResponseWriter, r *http.Request) error {
	detach := cmp.Or(r.URL.Query().Get("detach"), "false")
	if detach != "true" && detach != "false" {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "detach: want true or false, not %q", detach)
	}
	var reply api.Rebalancing
	err := state.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		svc, err := swarmstate.FindService(s, r.PathValue("id"))
		if err == nil {
			admin.NameObject(r.Context(), svc.Spec.Name)
			reply = step(tx, svc, detach == "true", time.Now())
		}
		return err
	})
	if err != nil {
		return err
	}
	return api.Reply(w, reply)
}

func step(tx *store.Tx, svc *object.Service, detach bool, now time.Time) (reply api.Rebalancing) {
	s := tx.Base()
	var moves []scheduler.Move
	if reply.Reason, reply.Passes = rebalancer.Obstacle(s, svc, now); reply.Reason == "" {
		if moves = scheduler.NewSurvey(s, now).Moves(svc, 0, api.MaxMoves); len(moves) == 0 {
			reply.Reason = "its tasks are spread as evenly as the nodes allow"
		}
	}
	for _, m := range moves {
		slot := fmt.Sprintf("%s.%d", svc.Spec.Name, m.Task.Slot)
		reply.Moves = append(reply.Moves, api.TaskMove{Slot: slot, From: volumes.NodeName(s, m.Task.NodeID), To: volumes.NodeName(s, m.To.ID)})
	}
	switch {
	case detach && (len(moves) > 0 || reply.Passes):
		svc = swarmstate.Clone(svc)
		svc.Rebalance = now.UnixNano()
		tx.Update(svc)
	case len(moves) > 0:
		reply.Begun = rebalancer.Begin(tx, svc, moves[0], now)
	}
	return reply
}
