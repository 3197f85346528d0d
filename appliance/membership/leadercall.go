package membership

import (
	"context"

	"skep/appliance/membership/managerrole"
)

// CallLeader calls a route of [Parts].Routes on the leader. If this node leads, it calls here
// instead. A manager that does not have the route answers with an error of the kind not found.
func CallLeader[Req, Resp any](ctx context.Context, m *Membership, path string, req *Req, here func() (*Resp, error)) (*Resp, error) {
	return callLeader(ctx, m, path, req, func(*managerrole.Role) (*Resp, error) { return here() })
}
