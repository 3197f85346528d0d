package wire

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store/object"
)

// Prune removes impossible values from a message and returns the reasons. The receiver
// continues with the rest: if it ended the session, the next one would bring the same
// message. Assignments and networks are checked where their parts are assembled.
func (m *Message) Prune() error {
	switch {
	case m.Hello != nil:
		return pruneNode(&m.Hello.Description, &m.Hello.Replica, &m.Hello.DataPath)
	case m.Describe != nil:
		return pruneNode(&m.Describe.Description, &m.Describe.Replica, &m.Describe.DataPath)
	case m.Statuses != nil:
		return m.Statuses.prune()
	case m.Swarm != nil:
		return m.Swarm.prune()
	case m.Nodes != nil:
		return keep(&m.Nodes.Items, func(p *Peer) error {
			if a, err := netip.ParseAddr(p.Addr); p.NodeID == "" || err != nil || a.IsUnspecified() {
				return fmt.Errorf("node %q has the invalid address %q", p.NodeID, p.Addr)
			}
			return nil
		})
	case m.IPsecKeys != nil:
		return keep(&m.IPsecKeys.Pairs, (*IPsecPair).check)
	}
	return nil
}

// keep removes the elements that check rejects and returns the first errors.
func keep[T any](all *[]T, check func(*T) error) error {
	var errs []error
	*all = slices.DeleteFunc(*all, func(one T) bool {
		err := check(&one)
		if err != nil && len(errs) < maxRefused {
			errs = append(errs, err)
		}
		return err != nil
	})
	return errors.Join(errs...)
}

func pruneNode(d *swarm.NodeDescription, m **Replica, dataPath *string) error {
	fit, err := FitDescription(*d)
	*d = fit
	errs := []error{err}
	if *m != nil {
		if err := (*m).check(); err != nil {
			errs = append(errs, err)
			*m = nil
		}
	}
	if a, err := netip.ParseAddr(*dataPath); *dataPath != "" && (err != nil || a.IsUnspecified() || a.IsMulticast()) {
		errs = append(errs, fmt.Errorf("data path address %q is not a unicast address", shorten(*dataPath)))
		*dataPath = ""
	}
	return errors.Join(errs...)
}

// maxRaftID is the largest length of a Raft ID that is accepted.
const maxRaftID = 128

func (m *Replica) check() error {
	if m.RaftID == "" || len(m.RaftID) > maxRaftID || !hostPort(m.Addr) {
		return fmt.Errorf("manager %q cannot be reached at %q", shorten(m.RaftID), shorten(m.Addr))
	}
	return nil
}

func hostPort(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}

// maxPorts is the number of ports above which a status is checked for its size.
const maxPorts = 256

func (s *Statuses) prune() error {
	for i, t := range s.Tasks {
		if len(t.Status.Message) > maxText || len(t.Status.Err) > maxText || len(t.Status.PortStatus.Ports) > maxPorts {
			s.Tasks[i], _ = NewTaskStatus(t.ID, t.Report())
		}
	}
	return keep(&s.Tasks, func(t *TaskStatus) error {
		if object.Rank(t.Status.State) < 0 {
			return fmt.Errorf("task %q is in state %q, which is not known", shorten(t.ID), shorten(string(t.Status.State)))
		}
		return nil
	})
}

func (s *Swarm) prune() error {
	errs := []error{
		keep(&s.Managers, func(p *Peer) error {
			if p.NodeID == "" || !hostPort(p.Addr) {
				return fmt.Errorf("manager %q cannot be reached at %q", p.NodeID, p.Addr)
			}
			return nil
		}),
		keep(&s.GossipKeys, func(k *[]byte) error {
			if n := len(*k); n != 16 && n != 24 && n != 32 {
				return fmt.Errorf("a gossip key has the invalid length of %d bytes", n)
			}
			return nil
		}),
	}
	if len(s.Roots) > 0 {
		if _, err := pki.ParseChain(s.Roots); err != nil {
			errs = append(errs, fmt.Errorf("the swarm's root certificates: %w", err))
			s.Roots = nil
		}
	}
	if s.Role != "" && s.Role != swarm.NodeRoleManager && s.Role != swarm.NodeRoleWorker {
		errs = append(errs, fmt.Errorf("role %q is not known", s.Role))
		s.Role = ""
	}
	if s.DataPathPort > 1<<16-1 {
		errs = append(errs, fmt.Errorf("data path port %d is out of range", s.DataPathPort))
		s.DataPathPort = 0
	}
	return errors.Join(errs...)
}

// check rejects keys that kernels do not accept.
func (p *IPsecPair) check() error {
	if p.Node == "" || invalid(p.Address) {
		return fmt.Errorf("invalid keys for node %q at %v", p.Node, p.Address)
	}
	all := p.In
	if p.Out != nil {
		all = append(slices.Clone(all), *p.Out)
	}
	for _, k := range all {
		if k.SPI < firstSPI || len(k.Key) != ipsecKeySize {
			return fmt.Errorf("a key for node %q has %d bytes and the SPI %#x", p.Node, len(k.Key), k.SPI)
		}
	}
	return nil
}

const (
	firstSPI     = 256 // RFC 4303, 2.1
	ipsecKeySize = 16 + 4
)
