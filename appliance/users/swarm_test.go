package users

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/config"
	"skep/pki"
	"skep/pki/seal"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testSwarm is the state of a swarm. Nodes whose names begin with m are managers.
type testSwarm struct {
	*storetest.Local
	t *testing.T
}

func newSwarm(t *testing.T, nodes ...string) testSwarm {
	t.Helper()
	s := testSwarm{storetest.New(t), t}
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "swarm"})
		for i, name := range nodes {
			n := &object.Node{Node: swarm.Node{ID: name, Status: swarm.NodeStatus{State: swarm.NodeStateReady, Addr: "10.0.0." + string(rune('1'+i))}}}
			n.Description.Hostname, n.Description.Engine.Labels = name, object.WithFormat(nil)
			n.Spec.Role = swarm.NodeRoleWorker
			if name[0] == 'm' {
				n.Spec.Role = swarm.NodeRoleManager
			}
			tx.Create(n)
		}
	})
	return s
}

func (s testSwarm) changeCluster(change func(*object.Cluster)) {
	s.Write(s.t, func(tx *store.Tx) {
		c := object.Copy(tx.Base().Cluster())
		change(c)
		tx.Update(c)
	})
}

func (s testSwarm) changeNode(id string, change func(*object.Node)) {
	s.Write(s.t, func(tx *store.Tx) {
		n, _ := tx.Base().Nodes.Get(id)
		n = object.Copy(n)
		change(n)
		tx.Update(n)
	})
}

// share does what skep credentials add does first.
func (s testSwarm) share(hosts ...string) (reply api.AccessReply) {
	s.Write(s.t, func(tx *store.Tx) {
		var err error
		reply, err = planAccess(tx, api.AccessRequest{Create: true, ServerCA: newAuthority(s.t, "nodes").bundle, Port: "2376", Hosts: hosts})
		must(s.t, err)
	})
	return reply
}

type testAuthority struct{ cert, bundle string }

func newAuthority(t *testing.T, name string) testAuthority {
	t.Helper()
	root, err := pki.NewAuthority(name, x509.ExtKeyUsageAny, time.Now())
	must(t, err)
	bundle, err := root.Bundle()
	must(t, err)
	return testAuthority{cert: string(root.PEM()), bundle: string(bundle)}
}

// fileWith returns a section as skep credentials writes it.
func fileWith(server testAuthority, clientCAs ...string) config.Admin {
	return config.Admin{
		Listen: []config.Listener{{Network: "tcp", Address: ":2376"}},
		TLS:    config.TLS{ServerCA: config.Material(server.bundle), ClientCA: config.Material(strings.Join(clientCAs, ""))},
	}
}

// testNode is a node with its membership. It needs a synctest bubble.
type testNode struct {
	onTrial atomic.Bool
	*Access
	swarm    testSwarm
	id, dir  string
	keys     *seal.Keyring
	isCut    atomic.Bool
	hasLeft  atomic.Bool
	asked    atomic.Int32
	enforced atomic.Pointer[View]
	stop     func()
}

// node returns a node that is locked.
func (s testSwarm) node(id string) *testNode {
	keys, err := seal.NewKeyring(seal.NewSecret())
	must(s.t, err)
	n := &testNode{swarm: s, id: id, dir: s.t.TempDir(), keys: keys, stop: func() {}}
	s.t.Cleanup(func() { n.stop() })
	return n.restart()
}

// restart leaves the node locked.
func (n *testNode) restart() *testNode {
	n.stop()
	t, logger := n.swarm.t, slog.New(slog.DiscardHandler)
	n.enforced.Store(&View{})
	revoked, err := OpenRevocations(filepath.Join(n.dir, "revoked"), func(map[string]time.Time) {})
	must(t, err)
	n.Access, err = OpenAccess(t.Context(), AccessConfig{
		Path: filepath.Join(n.dir, "access"), Keys: n.keys, Revoked: revoked, List: Open(filepath.Join(n.dir, "admin-users"), logger), Logger: logger,
		OnTrial: n.onTrial.Load,
		Enforce: func(_ context.Context, v View) error { n.enforced.Store(&v); return nil },
	})
	must(t, err)
	return n
}

// unlock runs the node with a node file, and lets it report once.
func (n *testNode) unlock(file config.Admin) *testNode {
	ctx, cancel := context.WithCancel(n.swarm.t.Context())
	var running sync.WaitGroup
	n.stop = func() { cancel(); running.Wait() }
	n.SetFile(ctx, file)
	n.Attach(n)
	running.Go(func() { _ = n.Run(ctx) })
	n.report()
	return n
}

// report lets the node get a receipt, if it can, and act on it.
func (n *testNode) report() {
	if !n.isCut.Load() {
		n.Expect(Stamp(n.swarm.Snapshot(), n.id))
	}
	<-time.After(3 * lookInterval)
	synctest.Wait()
}

func (n *testNode) admits(role admin.Role, route string) bool {
	method, path, _ := strings.Cut(route, " ")
	return n.Admit(httptest.NewRequestWithContext(n.swarm.t.Context(), method, path, nil), admin.Principal{Role: role}) == nil
}

func (n *testNode) NodeID() string { return n.id }

func (n *testNode) SwarmID() string {
	if n.hasLeft.Load() {
		return ""
	}
	return "swarm"
}

func (n *testNode) Session() (uint64, bool) { return 1, !n.isCut.Load() }

func (n *testNode) Store(context.Context) (store.Proposer, error) {
	if n.isCut.Load() {
		return nil, errors.New("no leader")
	}
	return n.swarm, nil
}

func (n *testNode) Replica() (*store.Snapshot, error) {
	if n.id[0] != 'm' || n.hasLeft.Load() {
		return nil, errors.New("not a manager")
	}
	return n.swarm.Snapshot(), nil
}

func (n *testNode) Ask(ctx context.Context, q *Question) (*Answer, error) {
	n.asked.Add(1)
	return Reply(ctx, n, n.id, q)
}
