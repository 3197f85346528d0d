package imagehost

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/exec/images"
	"skep/pki"
	"skep/store"
)

// GCSwarm is the node's membership in its swarm.
type GCSwarm interface {
	Leader() (wire.Peer, error)
	Leading() error
	Store(context.Context) (store.Proposer, error)
	Dialer() *control.Dialer
}

// Releases asks the leader whether this node may remove an image. On the leader it also answers.
type Releases struct {
	Swarm   GCSwarm
	InSwarm func() bool
	Index   *Index
	Planned PlannedSpecs
}

const (
	needsPath = "/images/needs"
	// answerTime is how long the leader may take. A disk that fills up waits for that.
	answerTime = 3 * time.Second
	// maxAsked keeps a request within one frame.
	maxAsked = 200
)

// NeedsRoute returns the route at which the leader answers [Releases.Ask].
func (r Releases) NeedsRoute() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST " + needsPath, Handler: control.Handle(r.answerNeeds)}
}

func (r Releases) client() ClientConfig {
	return ClientConfig{Dialer: r.Swarm.Dialer(), Leader: r.Swarm.Leader}
}

// Ask returns the leader's verdicts. Outside of a swarm there are no services and no other copies.
func (r Releases) Ask(ctx context.Context, req *NeedsRequest) (verdicts []Verdict, _ error) {
	if !r.InSwarm() {
		return make([]Verdict, len(req.Images)), nil
	}
	for some := range slices.Chunk(req.Images, maxAsked) {
		reply, err := callLeader[[]Verdict](ctx, r.client(), answerTime, needsPath, &NeedsRequest{Images: some, Removes: req.Removes})
		switch {
		case err != nil:
			return nil, err
		case len(*reply) != len(some):
			return nil, fmt.Errorf("the leader's reply covers %d images instead of %d", len(*reply), len(some))
		}
		verdicts = append(verdicts, *reply...)
	}
	return verdicts, nil
}

// Needed reports for each image whether a service runs it, or a rollback may return to it. An old release can pull its
// images again, but a service must not depend on a registry.
func (r Releases) Needed(ctx context.Context, all []images.Unused) (needed []bool, _ error) {
	verdicts, err := r.Ask(ctx, askAbout(false, all...))
	for i, v := range verdicts {
		isReleasesOwn := v.Need == ByOldRelease && !all[i].Pulled
		needed = append(needed, v.Need == Needed || isReleasesOwn)
	}
	return needed, err
}

// leadersState fails on any other manager: only the leader has the index of images.
func (r Releases) leadersState(ctx context.Context) (*store.Snapshot, error) {
	if err := r.Swarm.Leading(); err != nil {
		return nil, err
	}
	s, err := r.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	return s.Snapshot(), nil
}

func (r Releases) answerNeeds(ctx context.Context, from pki.Node, req *NeedsRequest) (*[]Verdict, error) {
	s, err := r.leadersState(ctx)
	if err != nil {
		return nil, err
	}
	req.Images = req.Images[:min(len(req.Images), maxAsked)]
	copied := r.Index.Copied
	if req.Removes {
		copied = r.Index.Release
	}
	verdicts := Judge(s, r.Planned, req, func(target digest.Digest, tags []string) bool { return copied(from.ID, target, tags, time.Now()) })
	for i := range verdicts {
		verdicts[i].NotYet = r.Index.young(time.Now())
	}
	return &verdicts, nil
}
