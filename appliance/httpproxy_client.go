package appliance

import (
	"context"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/remote"
)

// maxTraffic limits the reply with one proxy's counters, in bytes.
const maxTraffic = 8 << 20

// trafficOf returns a function by which the leader asks any node for the counters of its HTTP proxy. During a rolling
// update, package judge uses them to compare the errors of new and old tasks. The request is the leader's own, and no
// user's, so it is made with the lowest role.
func trafficOf(nodes *remote.Client) func(context.Context, string) (api.HTTPTraffic, error) {
	return func(ctx context.Context, node string) (api.HTTPTraffic, error) {
		ctx = admin.WithPrincipal(ctx, admin.Principal{Role: admin.Viewer})
		return remote.Get[api.HTTPTraffic](ctx, nodes, node, api.HTTPTrafficPath, maxTraffic)
	}
}
