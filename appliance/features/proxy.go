package features

import (
	"context"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/proxyapi"
	"skep/admin/engine/remote"
	"skep/admin/problems"
	"skep/appliance/manager"
	"skep/appliance/manager/certificates"
	"skep/appliance/manager/judge"
	"skep/appliance/parts"
)

// Proxy serves sites over HTTPS, with certificates from ACME.
type Proxy struct {
	// Host is this node's proxy.
	Host ProxyHost

	nodes *remote.Client
}

// ProxyHost is the node's side of its proxy process.
type ProxyHost interface {
	proxyapi.Proxy
	Run(ctx context.Context) error
	Problems() []problems.Problem
}

// Extend implements [engine.Feature].
func (p *Proxy) Extend(a *engine.API) engine.Extension {
	p.nodes = a.Nodes
	return engine.Extension{
		MachineRoutes: (&proxyapi.API{State: a.State, Nodes: a.Nodes, Proxy: p.Host}).Routes(),
		Steps:         []pipeline.Step{proxyapi.Step()},
		Problems:      proxyapi.Problems,
	}
}

// Work implements [Feature].
func (p *Proxy) Work() Work {
	order := func(ctx context.Context, t manager.Term) error {
		return certificates.Run(ctx, certificates.Config{Store: t.Store, Unconfirmed: t.Dispatcher.Unconfirmed, Logger: t.Logger})
	}
	// During a rolling update, it compares the errors of new and old tasks.
	compare := func(ctx context.Context, t manager.Term) error { return judge.Run(ctx, t.Store, p.traffic, t.Logger) }
	return Work{
		Loops:       []parts.Loop{parts.NewLoop("proxy", p.Host.Run)},
		LeaderLoops: []manager.Loop{{Name: "certificates", Run: order, ActsOutside: true}, {Name: "judge", Run: compare}},
		Problems: []func(problems.Facts) []problems.Problem{func(problems.Facts) []problems.Problem {
			return problems.Brief(p.Host.Problems())
		}},
	}
}

// traffic asks a node for the counters of its proxy. The request is the leader's own, and no user's, so it is made with
// the lowest role.
func (p *Proxy) traffic(ctx context.Context, node string) (api.HTTPTraffic, error) {
	const maxReply = 8 << 20
	ctx = admin.WithPrincipal(ctx, admin.Principal{Role: admin.Viewer})
	return remote.Get[api.HTTPTraffic](ctx, p.nodes, node, api.HTTPTrafficPath, maxReply)
}
