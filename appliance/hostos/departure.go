package hostos

import (
	"context"
	"time"

	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store/homes"
)

// A worker does not know whether a task's service has replicas on other nodes. Before it leaves its swarm, it therefore
// asks the managers whether it has the only copy of local data.

// departureTimeout is how long it waits for them. A node often leaves because they are gone.
const departureTimeout = 5 * time.Second

// onlyCopies is a manager's answer: the result of [homes.OnlyOn].
type onlyCopies struct{ Data []string }

// DepartureRoute returns the route at which a manager says which local data would be lost with a node.
func (n *Maintenance) DepartureRoute() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /departure", Handler: control.Handle(n.answerDeparture)}
}

func (n *Maintenance) answerDeparture(ctx context.Context, from pki.Node, _ *struct{}) (*onlyCopies, error) {
	s, err := n.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	return &onlyCopies{Data: homes.OnlyOn(s.Snapshot(), from.ID)}, nil
}

// OnlyCopies returns [homes.OnlyOn] for this node. It returns nothing if the managers are out of reach, have removed the
// node, or are too old to answer.
func (n *Maintenance) OnlyCopies(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, departureTimeout)
	defer cancel()
	answer, err := askManagers(ctx, n.Swarm, "/departure", &struct{}{}, n.answerDeparture)
	if err != nil {
		return nil
	}
	return answer.Data
}
