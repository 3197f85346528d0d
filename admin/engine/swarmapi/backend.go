package swarmapi

import (
	"context"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
)

// Swarm is the node's membership. Its errors carry the texts of Swarm.
type Swarm interface {
	swarmstate.Source
	Init(ctx context.Context, req swarm.InitRequest) (nodeID string, err error)
	Join(ctx context.Context, req swarm.JoinRequest) error
	Leave(ctx context.Context, force bool) error
	// ReachCA checks that an external CA of cfg for the certificate root issues
	// what the swarm needs: with follows, also a cross-signed successor root. A CA
	// that cfg names for no root belongs to current. which is the word for root in
	// Docker's error text; it is empty if the swarm has the CA's key itself, and
	// then no external CA needs to answer.
	ReachCA(ctx context.Context, cfg swarm.CAConfig, root, current []byte, which string, follows bool) error
	// AuthorityProblem returns why an external CA does not issue what the swarm
	// needs. It is empty if there is no problem.
	AuthorityProblem() string
}
