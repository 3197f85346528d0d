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
	"skep/store/homes"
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

// UseQuery asks the managers which volumes services name, and which are on other nodes. On a manager it also answers.
type UseQuery struct {
	Swarm   UseSwarm
	InSwarm func() bool
}

// Route returns the route at which a manager answers [UseQuery.InServices].
func (q UseQuery) Route() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /volumes", Handler: control.Handle(q.answerVolumes)}
}

// ElsewhereRoute returns the route at which a manager answers [UseQuery.Elsewhere].
func (q UseQuery) ElsewhereRoute() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /volumes-elsewhere", Handler: control.Handle(q.answerElsewhere)}
}

// InServices returns those of the volumes that a service of the node's swarm names.
func (q UseQuery) InServices(ctx context.Context, volumes []string) ([]string, error) {
	return q.ask(ctx, "/volumes", q.answerVolumes, volumes)
}

// Elsewhere returns those of the volumes whose data only other nodes have.
func (q UseQuery) Elsewhere(ctx context.Context, volumes []string) ([]string, error) {
	return q.ask(ctx, "/volumes-elsewhere", q.answerElsewhere, volumes)
}

// useAnswer is a manager's side of a question about volumes.
type useAnswer func(context.Context, pki.Node, *UsedNames) (*UsedNames, error)

func (q UseQuery) ask(ctx context.Context, path string, answer useAnswer, volumes []string) (named []string, err error) {
	if !q.InSwarm() {
		return nil, nil
	}
	for some := range slices.Chunk(volumes, volumesPerRequest) {
		reply, err := q.requestVolumes(ctx, path, answer, &UsedNames{Volumes: some})
		if err != nil {
			return nil, err
		}
		named = append(named, reply.Volumes...)
	}
	return named, nil
}

// requestVolumes asks this node if it is a manager, and else each manager until one answers.
func (q UseQuery) requestVolumes(ctx context.Context, path string, answer useAnswer, req *UsedNames) (reply *UsedNames, err error) {
	info := q.Swarm.Info(ctx)
	if info.ControlAvailable {
		return answer(ctx, pki.Node{ID: info.NodeID}, req)
	}
	err = errors.New("this node does not know the address of any manager")
	for _, m := range info.RemoteManagers {
		limited, cancel := context.WithTimeout(ctx, volumesTimeout)
		reply, err = control.Call[UsedNames, UsedNames](limited, q.Swarm.Dialer(), wire.Peer{NodeID: m.NodeID, Addr: m.Addr}, path, req)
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

func (q UseQuery) answerElsewhere(ctx context.Context, from pki.Node, req *UsedNames) (*UsedNames, error) {
	s, err := q.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	return &UsedNames{Volumes: homes.Elsewhere(s.Snapshot(), from.ID, req.Volumes)}, nil
}
