// Package pool lets a client use all nodes of a swarm as if they were one Docker host, called the pool. Package poolapi
// has the HTTP handlers. This package uses the scheduler to choose a node for each container, and has the leader's loop
// that replaces the containers of failed nodes.
package pool

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/admin"
	"skep/admin/engine"
	"skep/admin/engine/poolapi"
	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

// Config is what a Pool needs.
type Config struct {
	API   *engine.API
	Audit *admin.Audit
	// Hosts are the names by which tcp clients may address the node.
	Hosts []string
	// Strategy is spread, binpack or random.
	Strategy string
	// Exclude refuses all requests of the pool to this node.
	Exclude bool
	// OldImage, if set, is told why a rescheduled container may have got an old image.
	OldImage func(image string, why error)
	Logger   *slog.Logger
}

// nodes is what the rescheduler asks of the pool's nodes.
type nodes interface {
	Survey(ctx context.Context, query url.Values) (poolapi.View, error)
	SurveyNode(ctx context.Context, n *object.Node) poolapi.Host
	Create(ctx context.Context, v poolapi.View, s *poolapi.Spec, pull bool) (*object.Node, container.CreateResponse, error)
	Start(ctx context.Context, n *object.Node, id string) error
	Discard(ctx context.Context, n *object.Node, id string) error
	KeepMembers(state *store.Snapshot)
}

// Pool is one node's part in the pool.
type Pool struct {
	// ForClients is the Engine API of all nodes. It works on managers.
	ForClients http.Handler
	// ForManagers serves this node's containers. Only managers may reach it.
	ForManagers http.Handler

	cfg    Config
	nodes  nodes
	placer *placer
}

// New returns a pool.
func New(c Config) (*Pool, error) {
	a, choice := c.API, &placer{strategy: c.Strategy}
	api, err := poolapi.New(poolapi.Config{
		Routes: a.Routes(), NodeRoutes: a.PoolRoutes(), Router: a.Router, Swarm: a.Swarm, State: a.State, Nodes: a.Nodes, Placer: choice,
		Containers: a.Containers, Images: a.Images, Volumes: a.Volumes, Networks: a.Networks, Host: a.Host,
		ResolveImage: a.ResolveImage, LocalExecOnly: a.LocalExecOnly,
		Audit: c.Audit, Hosts: c.Hosts, Strategy: c.Strategy, Exclude: c.Exclude, OldImage: c.OldImage, Logger: c.Logger,
	})
	if err != nil {
		return nil, err
	}
	return &Pool{ForClients: api.ForClients, ForManagers: api.ForManagers, cfg: c, nodes: api, placer: choice}, nil
}

// Run keeps the loads of the nodes up to date while this node is a manager, until ctx ends.
func (p *Pool) Run(ctx context.Context, s store.Proposer) error {
	defer p.placer.loads.Reset()
	for {
		ch := s.Since(s.Snapshot().Index)
		p.placer.loads.Follow()
		p.nodes.KeepMembers(ch.Snapshot)
		if loop.Wait(ctx, ch.Changed, time.Time{}) != nil || pace.Pause(ctx, time.Second) != nil {
			return nil
		}
	}
}
