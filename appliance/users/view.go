package users

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/tunnel"
)

// Every node serves the API to the swarm's users, so it needs the authorities to trust, the revocations, and a server
// certificate that the users' clients accept. The leader derives these from the swarm's state as a view, which
// differs from node to node. A node asks with the stamp, a hash, of the view that it has, and gets a new view only if
// that differs. This file is the leader's side.

const (
	// ViewPath is the leader's route for a [Question].
	ViewPath = "/users/view"
	// A worker's certificate lasts for workerLife, and is replaced in each period of workerRenewal.
	workerLife, workerRenewal = 90 * 24 * time.Hour, 30 * 24 * time.Hour
	// mostAddresses limits the public addresses in it.
	mostAddresses = 8
)

// Question is what a node asks the leader.
type Question struct {
	// Stamp is that of the view that the node has.
	Stamp string
	// Addresses are the public ones of its machine. An admin outside the swarm's private network reaches a worker there.
	Addresses []string `json:",omitempty"`
	// Uses are those that a worker has seen, and has not told yet.
	Uses []Use `json:",omitempty"`
}

// Answer is the leader's reply.
type Answer struct {
	// View is nil if the node has the current one.
	View *View
}

// View is what one node is told about the swarm's users. Certificates and keys are in PEM.
type View struct {
	// Stamp changes with the other fields. A leader of 1.2.0 leaves it empty while its swarm is below format
	// level 5, and the view then has only Revoked.
	Stamp   string
	Revoked map[string]int64
	// Sole is set for the only manager, which cannot miss a revocation.
	Sole bool
	// Authority is the certificate of the swarm's authority for users.
	Authority string
	// ClientCAs, Hosts and Port are those of [object.Access].
	ClientCAs, Hosts []string
	Port             string
	// ServerCA, the authority that signs server certificates, with its key, is given only to managers. With it a worker
	// could pass for a manager, so a worker gets Cert and Key, which are valid only for its Names.
	ServerCA, Cert, Key string
	Names               []string
}

// Reply answers the question of a node from a state that has every acknowledged change.
func Reply(ctx context.Context, s Swarm, node string, q *Question) (*Answer, error) {
	p, err := s.Store(ctx)
	if err != nil {
		return nil, err
	}
	state, now := p.Snapshot(), time.Now()
	n, ok := state.Nodes.Get(node)
	if !ok || state.Cluster() == nil {
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "node %s is not in the swarm", node)
	}
	if len(q.Uses) > 0 {
		// The node needs its answer even if the swarm takes no writes. It tells of later uses again.
		_, _ = update(ctx, s, func(tx *store.Tx) error {
			planUses(tx, q.Uses, now)
			return nil
		})
	}
	v := viewOf(state, n, now)
	if v.Stamp != "" && v.Stamp == q.Stamp {
		return &Answer{}, nil
	}
	if isWorker := v.Port != "" && v.ServerCA == ""; isWorker {
		v.Names = workerNames(state, n, q.Addresses...)
		err = v.certify(state.Cluster().Access.ServerCA, now)
	}
	return &Answer{View: &v}, err
}

// certify gives a worker's view a new server certificate for its names.
func (v *View) certify(serverCA []byte, now time.Time) error {
	root, err := pki.ParseAuthority(serverCA)
	if err != nil {
		return err
	}
	cert, key, err := root.ServerUntil(v.Names, now.Add(workerLife))
	v.Cert, v.Key = string(cert), string(key)
	return err
}

// Stamp returns the stamp of a node's view. It is empty for an unknown node.
func Stamp(s *store.Snapshot, node string) string {
	n, ok := s.Nodes.Get(node)
	if !ok || s.Cluster() == nil {
		return ""
	}
	return viewOf(s, n, time.Now()).Stamp
}

// viewOf returns a node's view, without a worker's certificate.
func viewOf(s *store.Snapshot, n *object.Node, now time.Time) View {
	c := s.Cluster()
	v := View{Revoked: c.Revoked}
	isManager := n.Spec.Role == swarm.NodeRoleManager
	v.Sole = isManager && len(slices.Collect(s.Managers())) == 1
	// A worker's certificate differs each time it is signed, so it cannot be part of the stamp. Its authority and the
	// period of renewal are instead: when one changes, so does the stamp, and the worker gets a new certificate.
	var signedFor struct {
		Authority []byte
		Period    int64
	}
	switch secret := sharedAuthority(s); {
	case c.Access == nil, s.Rehearsal():
		// No users are admitted. A rehearsal, a swarm restored for practice, would never learn of the real swarm's
		// revocations.
	case isManager:
		v.Authority, v.ClientCAs, v.Port = certificateOf(secret), c.Access.ClientCAs, c.Access.Port
		v.ServerCA, v.Hosts = string(c.Access.ServerCA), c.Access.Hosts
	case secret != nil: // workers open no port until the swarm has signed a certificate
		v.Authority, v.ClientCAs, v.Port = certificateOf(secret), c.Access.ClientCAs, c.Access.Port
		v.Names = workerNames(s, n)
		signedFor.Authority, signedFor.Period = c.Access.ServerCA, now.UnixNano()/int64(workerRenewal)
	}
	v.Stamp = digest(v, signedFor)
	return v
}

// workerNames returns the names for a worker's certificate: its addresses and its host name. A worker chooses these
// itself, so any that could also mean a manager is left out.
func workerNames(s *store.Snapshot, n *object.Node, public ...string) (names []string) {
	taken := append([]string{"localhost"}, s.Cluster().Access.Hosts...)
	for m := range s.Managers() {
		taken = append(taken, m.Description.Hostname, m.Status.Addr, m.DataPath)
		if m.ManagerStatus != nil {
			host, _, _ := net.SplitHostPort(m.ManagerStatus.Addr)
			taken = append(taken, host)
		}
	}
	for floating := range s.Addresses.All() {
		taken = append(taken, floating.ID)
	}
	if a, err := netip.ParseAddr(n.Status.Addr); err == nil && a.IsGlobalUnicast() {
		names = append(names, canonical(n.Status.Addr))
	}
	for _, text := range public[:min(len(public), mostAddresses)] {
		a, _ := netip.ParseAddr(text) // an invalid one is not public
		if name := canonical(text); tunnel.IsPublic(a) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	isLabel := func(name string) bool {
		return name != "" && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
	}
	if name := canonical(n.Description.Hostname); isLabel(name) {
		names = append(names, name)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(taken, func(other string) bool { return canonical(other) == name })
	})
}

// canonical returns the form in which a certificate's name or address is compared.
func canonical(name string) string {
	if a, err := netip.ParseAddr(name); err == nil {
		return a.Unmap().WithZone("").String()
	}
	return strings.ToLower(name)
}

// certificateOf returns the certificate of the authority in a secret, which may be nil.
func certificateOf(secret *object.Secret) string {
	if secret == nil {
		return ""
	}
	return strings.Join(pki.CertificatesIn(secret.Spec.Data), "")
}

func digest(values ...any) string {
	text, _ := json.Marshal(values) //nolint:errchkjson // they have only texts and numbers
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}
