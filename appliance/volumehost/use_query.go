package volumehost

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/store"
)

const (
	// volumesTimeout is how long one manager may take to say which volumes services name.
	volumesTimeout = 5 * time.Second
	// volumesPerRequest keeps a request with the longest names below [control.MaxBody].
	volumesPerRequest = 4000
)

// UseSwarm is the node's membership in its swarm.
type UseSwarm interface {
	Info(context.Context) swarm.Info
	Store(context.Context) (store.Proposer, error)
	Dialer() *control.Dialer
}

// UseQuery asks the managers which volumes services name. On a manager it also answers.
type UseQuery struct {
	Swarm   UseSwarm
	InSwarm func() bool
}

// Route returns the route at which a manager answers.
func (q UseQuery) Route() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /volumes", Handler: control.Handle(q.answerVolumes)}
}

// InServices returns those of the volumes that a service of the node's swarm names.
func (q UseQuery) InServices(ctx context.Context, volumes []string) (named []string, err error) {
	if !q.InSwarm() {
		return nil, nil
	}
	for some := range slices.Chunk(volumes, volumesPerRequest) {
		reply, err := q.requestVolumes(ctx, &UsedNames{Volumes: some})
		if err != nil {
			return nil, err
		}
		named = append(named, reply.Volumes...)
	}
	return named, nil
}

// requestVolumes asks this node if it is a manager, and else each manager until one answers.
func (q UseQuery) requestVolumes(ctx context.Context, req *UsedNames) (reply *UsedNames, err error) {
	info := q.Swarm.Info(ctx)
	if info.ControlAvailable {
		return q.answerVolumes(ctx, pki.Node{}, req)
	}
	err = errors.New("this node knows no manager")
	for _, m := range info.RemoteManagers {
		limited, cancel := context.WithTimeout(ctx, volumesTimeout)
		reply, err = control.Call[UsedNames, UsedNames](limited, q.Swarm.Dialer(), wire.Peer{NodeID: m.NodeID, Addr: m.Addr}, "/volumes", req)
		cancel()
		if err == nil {
			break
		}
	}
	return reply, err
}

// answerVolumes needs a leader: an old copy of the state may lack a service.
func (q UseQuery) answerVolumes(ctx context.Context, _ pki.Node, req *UsedNames) (*UsedNames, error) {
	s, err := q.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	return &UsedNames{Volumes: NamedByServices(s.Snapshot().Services.All(), req.Volumes)}, nil
}
