package membership

import (
	"context"
	"maps"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/agent"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/replica"
	"skep/store/unlockkey"
)

// Follower is what a manager needs to follow the swarm's unlock key. Its replica of the store may be behind the leader's.
type Follower interface {
	store.Proposer
	// Read returns the state with every change that was acknowledged before the call. It
	// needs a leader.
	Read(ctx context.Context) (*store.Snapshot, error)
	// KeyOfOthers returns the newest unlock key of the other managers that respond, and its version.
	KeyOfOthers(ctx context.Context) (key seal.Secret, version uint64)
	// ReportKeys tells the swarm which keys open this manager now. It does not block.
	ReportKeys()
}

type follower struct {
	*replica.Member
	session *clusterSession
}

const ownKeyPath = "/unlock-key"

// ownKey is the unlock key of a manager's disk. Key is empty if the manager starts without one.
type ownKey struct {
	Key     seal.Secret
	Version uint64
}

func (f follower) ReportKeys() { f.session.agent.Refresh() }

func (f follower) KeyOfOthers(ctx context.Context) (key seal.Secret, version uint64) {
	for _, other := range askOtherManagers(ctx, f.session, func(ctx context.Context, to wire.Peer) *ownKey {
		reply, _ := control.Call[struct{}, ownKey](ctx, f.session.dialer, to, ownKeyPath, &struct{}{}) // it may be down
		return reply
	}) {
		if other.Version > version {
			key, version = other.Key, other.Version
		}
	}
	return key, version
}

func (s *clusterSession) ownKeyRoute() control.Route {
	handle := func(context.Context, pki.Node, *struct{}) (*ownKey, error) {
		// The version is read first. If the key changes in between, the caller gets a newer key, and never an older one.
		version := s.cfg.Keys.State().KEKVersion
		return &ownKey{Key: s.cfg.Keys.UnlockKey(), Version: version}, nil
	}
	return control.Route{For: []control.Class{control.Manager}, Pattern: "POST " + ownKeyPath, Handler: control.Handle(handle)}
}

// keyReporter adds to a node's description which unlock keys open it.
type keyReporter struct {
	agent.Executor
	keys *identity.Keystore
}

func (r keyReporter) Describe(ctx context.Context) (swarm.NodeDescription, error) {
	d, err := r.Executor.Describe(ctx)
	if err == nil {
		labels := map[string]string{}
		maps.Copy(labels, d.Engine.Labels)
		labels[labelspec.UnlockKeys] = unlockkey.Label(r.keys.UnlockKey(), r.keys.SecondKey())
		d.Engine.Labels = labels
	}
	return d, err
}
