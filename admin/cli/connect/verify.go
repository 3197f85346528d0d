package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/client"

	"skep/pki"
)

// strictness says which machines a connection accepts, among those that have a certificate of the server CA.
type strictness int

const (
	// warnIfChanged accepts any machine, and warns if the context knows another one at the address.
	warnIfChanged strictness = iota
	// refuseIfChanged refuses where warnIfChanged warns.
	refuseIfChanged
	// managersOnly accepts only the swarm's managers, at any address.
	managersOnly
	// anyMachine checks nothing.
	anyMachine
)

// dial returns a client that checks the machine key in each TLS handshake, before any request is sent.
func (s *Swarm) dial(ctx context.Context, host string, level strictness) (*node, error) {
	recognize := sync.OnceFunc(func() { s.recognize(ctx, host) })
	var warned sync.Once
	n, err := s.dialChecked(host, func(key pki.MachineKey) error {
		if s.accepts(host, key, level) {
			return nil
		}
		recognize() // the context may only be out of date
		if s.accepts(host, key, level) {
			return nil
		}
		if level != warnIfChanged {
			return s.unknownMachine(host, key)
		}
		warned.Do(func() { _, _ = fmt.Fprintln(s.warnings, "WARNING:", s.unknownMachine(host, key)) })
		return nil
	})
	if err != nil {
		return nil, err
	}
	n.recognize = recognize
	return n, nil
}

// dialChecked returns a client that passes the machine key of each TLS connection to check.
func (s *Swarm) dialChecked(host string, check func(pki.MachineKey) error) (n *node, err error) {
	at, err := s.endpointAt(host)
	if err != nil {
		return nil, err
	}
	return newNode(at, s.headers, func(config *tls.Config) {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			key := pki.MachineKeyIn(state.PeerCertificates[0])
			n.keys.Store(key, nil)
			return check(key)
		}
	})
}

func (s *Swarm) accepts(host string, key pki.MachineKey, level strictness) bool {
	r := s.known()
	if level == anyMachine || r.acceptsAsManager(key) {
		return true
	}
	if level == managersOnly {
		return false
	}
	if added, ok := r.addedAt(host); ok {
		return added.Key == key || added.Key == ""
	}
	// The context has never used this address, so it has no key to compare with.
	return !slices.Contains(s.Hosts(), host)
}

func (s *Swarm) unknownMachine(host string, key pki.MachineKey) error {
	if added, ok := s.known().addedAt(host); ok && added.Key == key {
		return fmt.Errorf("context %s does not know %s as a manager. If it was promoted, run '%s'", s.name, host, s.trustCommand(host))
	}
	return fmt.Errorf("context %s does not recognise the machine at %s (fingerprint: %s): it is new, was reinstalled, or is posing as another. "+
		"Add it with 'skep node add', or trust it as it is with '%s'", s.name, host, cmp.Or(key.Fingerprint(), noFingerprint), s.trustCommand(host))
}

func (s *Swarm) trustCommand(host string) string {
	if slices.Index(s.Hosts(), host) == 0 {
		return fmt.Sprintf("skep --context %s context trust", s.name)
	}
	return fmt.Sprintf("skep --context %s -H %s context trust", s.name, host)
}

// isVerified reports whether all connections of a client have reached managers. Over ssh, the host key identifies the machine.
func (s *Swarm) isVerified(n *node) bool {
	r := s.known()
	for key := range n.keys.Range {
		if !r.acceptsAsManager(key.(pki.MachineKey)) {
			return false
		}
	}
	return true
}

// recognize updates the list of managers after an unknown machine has responded at host.
func (s *Swarm) recognize(ctx context.Context, host string) {
	// The known managers decide if they can, because a removed manager may still have a valid node certificate.
	if s.refresh(ctx, s.hostsExcept(host)) {
		return
	}
	// They may all be gone, as after a restore.
	n, err := s.dialForProof(host)
	if err != nil {
		return
	}
	defer n.close()
	if a := s.ask(ctx, n); a.works() {
		s.learn(ctx, a)
	}
}

// refresh learns the managers from one of hosts, and reports whether one could tell.
func (s *Swarm) refresh(ctx context.Context, hosts []string) bool {
	answers := s.askAll(ctx, hosts, func(host string) (*node, error) {
		return s.dialChecked(host, func(pki.MachineKey) error { return nil }) // an unverified answer does not work
	})
	for _, a := range answers {
		defer a.node.close()
		if a.works() {
			s.learn(ctx, a)
			return true
		}
	}
	return false
}

// dialForProof returns a client that accepts only a manager's node certificate. A locked manager cannot present one.
func (s *Swarm) dialForProof(host string) (*node, error) {
	r := s.known()
	roots, err := pki.ParseChain([]byte(r.Root))
	if err != nil {
		return nil, err
	}
	at, err := s.endpointAt(host)
	if err != nil {
		return nil, err
	}
	return newNode(at, s.headers, func(config *tls.Config) {
		config.ServerName = pki.ManagerProofName
		config.InsecureSkipVerify = true // node certificates have no addresses, and are verified below
		config.VerifyConnection = func(state tls.ConnectionState) error {
			n, err := pki.Verify(state.PeerCertificates, roots, time.Now())
			if err == nil && (n.Role != pki.Manager || n.Cluster != r.ID) {
				return errors.New("the node is not a manager of the context's swarm")
			}
			return err
		}
	})
}

// learn stores what a working manager reports. It ignores errors: a read-only configuration must not fail a command.
func (s *Swarm) learn(ctx context.Context, a answer) {
	if !a.node.isSkep.Load() {
		return
	}
	var managers client.NodeListResult
	if len(s.known().Machines) > 0 {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		managers, _ = a.node.client.NodeList(ctx, client.NodeListOptions{Filters: client.Filters{}.Add("role", "manager")})
	}
	if !s.isVerified(a.node) { // the list may have come over a new connection
		return
	}
	_ = s.update(func(r record) record {
		r.ID = cmp.Or(r.ID, a.swarmID())
		if a.node.endpoint.Host == s.endpoint.Host {
			r.Host = s.endpoint.Host
		}
		if hosts := AddressesOf(a.info.RemoteManagers, s.endpoint.Host); len(hosts) > 0 {
			r.Learned = hosts
		}
		if len(managers.Items) == 0 || a.info.Cluster == nil {
			return r
		}
		r.Root = a.info.Cluster.TLSInfo.TrustRoot
		return r.withManagers(managers.Items)
	})
}
