package appliance

import (
	"context"
	"errors"
	"slices"
	"time"

	"skep/appliance/volumeuse"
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

// serviceVolumes returns those of the volumes that a service of the node's swarm names.
func (n *node) serviceVolumes(ctx context.Context, volumes []string) (named []string, err error) {
	if n.keys.State().ClusterID == "" {
		return nil, nil
	}
	for some := range slices.Chunk(volumes, volumesPerRequest) {
		reply, err := n.requestVolumes(ctx, &volumeuse.Names{Volumes: some})
		if err != nil {
			return nil, err
		}
		named = append(named, reply.Volumes...)
	}
	return named, nil
}

// requestVolumes asks this node if it is a manager, and else each manager until one answers.
func (n *node) requestVolumes(ctx context.Context, req *volumeuse.Names) (reply *volumeuse.Names, err error) {
	info := n.membership.Info(ctx)
	if info.ControlAvailable {
		return n.answerVolumes(ctx, pki.Node{}, req)
	}
	err = errors.New("this node knows no manager")
	for _, m := range info.RemoteManagers {
		limited, cancel := context.WithTimeout(ctx, volumesTimeout)
		reply, err = control.Call[volumeuse.Names, volumeuse.Names](limited, n.membership.Dialer(), wire.Peer{NodeID: m.NodeID, Addr: m.Addr}, "/volumes", req)
		cancel()
		if err == nil {
			break
		}
	}
	return reply, err
}

// forgetVolumes removes the labels that say that a node has these volumes.
func (n *node) forgetVolumes(ctx context.Context, node string, gone []string) error {
	if len(gone) == 0 {
		return nil
	}
	s, err := n.membership.Store(ctx)
	if err != nil {
		return err
	}
	snap := s.Snapshot()
	tx := store.Begin(snap)
	if old, ok := snap.Nodes.Get(node); ok {
		if next := homes.Unmark(old, gone); next != nil {
			tx.Update(next)
			_, err = s.Propose(ctx, tx)
		}
	}
	return err
}

// answerVolumes needs a leader: an old copy of the state may lack a service.
func (n *node) answerVolumes(ctx context.Context, _ pki.Node, req *volumeuse.Names) (*volumeuse.Names, error) {
	s, err := n.membership.Store(ctx)
	if err != nil {
		return nil, err
	}
	return &volumeuse.Names{Volumes: volumeuse.Named(s.Snapshot().Services.All(), req.Volumes)}, nil
}
