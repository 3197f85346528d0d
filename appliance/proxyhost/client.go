package proxyhost

import (
	"context"

	"skep/admin"
	"skep/admin/engine/remote"
	"skep/admin/httpview"
)

// maxTraffic limits the reply with one proxy's counters, in bytes.
const maxTraffic = 8 << 20

// TrafficOf returns a function by which the leader asks any node for the counters of its proxy.
func TrafficOf(nodes *remote.Client) func(context.Context, string) (httpview.Traffic, error) {
	return func(ctx context.Context, node string) (httpview.Traffic, error) {
		ctx = admin.WithPrincipal(ctx, admin.Principal{Role: admin.Viewer})
		return remote.Get[httpview.Traffic](ctx, nodes, node, httpview.TrafficPath, maxTraffic)
	}
}
