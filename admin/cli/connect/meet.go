package connect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/pki"
)

// noFingerprint is shown for a machine without a machine key.
const noFingerprint = "none"

// Machine is a machine that the context may not know yet.
type Machine struct {
	Host string
	// Client connects only to the machine that responded first. The caller closes it.
	Client client.APIClient
	// Fingerprint identifies the machine's key. It is empty over ssh, or if the server presents no such key.
	Fingerprint string
	// Changed is set if the context knew another machine at this address.
	Changed bool

	node *node
	key  pki.MachineKey
}

// detached is the context of lookups that have their own time limits. They keep the stored context consistent, so they
// finish even if the command is interrupted.
func detached() context.Context {
	return context.Background() //nolint:forbidigo // see above
}

// Manager returns a client that connects only to a manager of the swarm. The caller closes it.
func (s *Swarm) Manager(host string) (client.APIClient, error) {
	n, err := s.dial(detached(), host, managersOnly)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", host, err)
	}
	return n.client, nil
}

// Meet trusts the machine at host on first use. It does not connect over ssh, where Skep may not be installed yet.
func (s *Swarm) Meet(ctx context.Context, host string) (*Machine, error) {
	var first atomic.Pointer[pki.MachineKey]
	n, err := s.dialChecked(host, func(key pki.MachineKey) error {
		first.CompareAndSwap(nil, &key)
		if *first.Load() != key {
			return fmt.Errorf("another machine now responds at %s: check that no two machines have this address", host)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	m := &Machine{Host: host, Client: n.client, node: n}
	if !isTCP(host) {
		return m, nil
	}
	if _, err := n.client.Ping(ctx, client.PingOptions{}); err != nil {
		n.close()
		return nil, err
	}
	if key := first.Load(); key != nil {
		m.key = *key
	}
	m.Fingerprint = m.key.Fingerprint()
	if added, ok := s.known().addedAt(host); ok {
		m.Changed = added.Key != "" && added.Key != m.key
	} else {
		m.Changed = !s.accepts(host, m.key, refuseIfChanged)
	}
	return m, nil
}

// Record stores a machine that has joined the swarm, and creates the context if necessary. It can be repeated.
func (s *Swarm) Record(m *Machine, swarmID string, isManager bool) error {
	ctx := detached()
	if err := s.storeNewKeys(); err != nil {
		return fmt.Errorf("store the keys of context %s: %w", s.name, err)
	}
	info := s.ask(ctx, m.node).info
	// A context may have a swarm but no ID, if none of its managers has confirmed one yet. It keeps its host when a
	// further manager joins.
	isOnlyManager := isManager && len(info.RemoteManagers) <= 1
	added := knownMachine{Host: m.Host, NodeID: info.NodeID, Key: m.key, Manager: isManager}
	err := s.update(func(r record) record {
		if r.ID != "" && r.ID != swarmID {
			r = record{}
		}
		if isFirstManager := isOnlyManager && r.ID == ""; isFirstManager || s.endpoint.Host == "" {
			s.endpoint.Host = m.Host
			r.Pinned = isManager && m.key != ""
		}
		if isManager && isTCP(m.Host) && m.key == "" {
			r.Pinned = false
		}
		r.ID = swarmID
		return r.withMachine(added)
	})
	if err != nil {
		return fmt.Errorf("store context %s: %w", s.name, err)
	}
	// The swarm may have managers that were not added with this context.
	if isManager {
		s.refresh(ctx, []string{m.Host})
	} else if !s.known().Pinned {
		s.refresh(ctx, s.hostsExcept(m.Host))
	}
	return nil
}

// LeaveFormerManager makes manager the context's host if the present host has been demoted or removed, and reports whether
// it did. Other commands never do that: the user's next one may be a "swarm leave" that is meant for the present host.
func (s *Swarm) LeaveFormerManager(ctx context.Context, manager string) (moved bool, err error) {
	s.refresh(ctx, []string{manager})
	err = s.update(func(r record) record {
		if moved = r.isFormerManager(s.endpoint.Host); moved {
			s.endpoint.Host = manager
			r.Host = manager
		}
		return r
	})
	return moved, err
}

// storeNewKeys runs before the metadata is written, so that a crash leaves no tcp:// context without keys.
func (s *Swarm) storeNewKeys() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	stored, err := LoadKeys(s.contexts, s.name)
	if err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	if stored != nil || s.endpoint.TLSData == nil {
		return nil
	}
	return ReplaceKeys(s.contexts, s.name, s.endpoint.TLSData)
}

// Trust makes the context accept the machine at host, and the swarm that it manages. If the context pins its managers
// and this machine is not among them, fingerprint must be the machine's.
func (s *Swarm) Trust(ctx context.Context, host, fingerprint string) error {
	m, err := s.Meet(ctx, host)
	if err != nil {
		return err
	}
	defer m.node.close()
	a := s.ask(ctx, m.node)
	presented := cmp.Or(m.Fingerprint, noFingerprint)
	switch {
	case a.err != nil:
		return a.err
	case s.isContradicted(ctx, a):
		return fmt.Errorf("%s manages another swarm or a restore test, and the swarm of context %s still responds. Create a separate context for it: "+
			"'skep context create NAME --from %[2]s', then 'skep context update NAME --docker host=%[1]s'", host, s.name)
	case fingerprint != "" && fingerprint != presented:
		return fmt.Errorf("the machine at %s has the fingerprint %s, not %s: check the address", host, presented, fingerprint)
	case fingerprint == "" && a.unverified:
		return fmt.Errorf("the machine at %s has the fingerprint %s. If its console or its log shows the same, run '%s %[2]s'", host, presented, s.trustCommand(host))
	}
	id := cmp.Or(a.swarmID(), s.ID())
	if len(s.known().Machines) == 0 && fingerprint == "" { // the user has not asked for pinning
		return s.follow(id)
	}
	return s.Record(m, id, a.info.ControlAvailable || a.info.LocalNodeState == swarm.LocalNodeStateLocked)
}

// isContradicted reports whether the context's managers are alive, and the manager that gave an answer is not one of them.
func (s *Swarm) isContradicted(ctx context.Context, a answer) bool {
	if !a.info.ControlAvailable || a.mayBeOurs() || s.known().isEdited(s.Hosts()[0]) {
		return false
	}
	others := s.askAll(ctx, s.hostsExcept(a.node.endpoint.Host), func(host string) (*node, error) { return s.dial(ctx, host, anyMachine) })
	for _, other := range others {
		defer other.node.close()
		if other.works() {
			s.learn(ctx, other) // the context may only be out of date
			return a.foreign || !s.isVerified(a.node)
		}
	}
	return a.foreign && slices.ContainsFunc(others, answer.isWaiting)
}

// follow makes the context belong to a swarm. Its machines stay, until a manager reports their roles in that swarm.
func (s *Swarm) follow(id string) error {
	return s.update(func(r record) record {
		if r.ID != id {
			r.ID = id
			r.Learned = nil
		}
		return r
	})
}
