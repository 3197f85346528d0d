package certificates

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/certificates/pebbletest"
	"skep/net/link/linktest"
	"skep/pki/dns01"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// The tests have a network namespace with nothing but its loopback device.
func TestMain(m *testing.M) { linktest.Main(m) }

const shop = "shop.example.com"

var lastAddress atomic.Uint32

func newAddress() netip.Addr {
	n := lastAddress.Add(1)
	return netip.AddrFrom4([4]byte{127, 1, byte(n >> 8), byte(n)})
}

// rig is a swarm with one proxy, which answers the challenges in the store, and an authority.
type rig struct {
	*storetest.Local
	t      *testing.T
	pebble *pebbletest.Pebble
	proxy  netip.Addr
	dns    dns01.Resolver
	// unconfirmed makes the proxy confirm nothing.
	unconfirmed atomic.Bool
	// asked counts the attempts that have waited for the proxy.
	asked atomic.Int32
}

// newStore returns a swarm whose proxy is enabled.
func newStore(t *testing.T, directory string, roots []byte) *storetest.Local {
	t.Helper()
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) {
		cluster := &object.Cluster{Format: object.CurrentFormat}
		cluster.ID = "cluster"
		tx.Create(cluster)
		n := new(object.Node)
		n.ID, n.Description.Hostname, n.Status.State = "n1", "web1", swarm.NodeStateReady
		tx.Create(n)
		tx.Create(storetest.Ingress())
	})
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Proxy{ID: object.ProxyID, Enabled: true, Directory: directory, Roots: roots, Email: "ops@example.com"})
	})
	return s
}

func newRig(t *testing.T, lifetime time.Duration) *rig {
	t.Helper()
	return newRigWith(t, pebbletest.Config{Address: newAddress(), Lifetime: lifetime})
}

func newRigWith(t *testing.T, cfg pebbletest.Config) *rig {
	t.Helper()
	t.Parallel()
	r := &rig{t: t, proxy: newAddress(), pebble: pebbletest.Start(t, cfg)}
	r.dns.Servers = []string{cfg.Resolver.String()}
	r.Local = newStore(t, r.pebble.Directory, r.pebble.ServerRoot)
	serve(t, r.proxy, r.answer)
	r.pebble.SetAddresses(t, shop, r.proxy)
	return r
}

// answer is a proxy that has the stored challenges.
func (r *rig) answer(w http.ResponseWriter, req *http.Request) {
	for c := range r.Snapshot().Certificates.All() {
		if c.Order.Token == path.Base(req.URL.Path) {
			_, _ = io.WriteString(w, c.Order.Answer)
			return
		}
	}
	http.NotFound(w, req)
}

func serve(t *testing.T, addr netip.Addr, handler http.HandlerFunc) {
	t.Helper()
	l, err := net.Listen("tcp", netip.AddrPortFrom(addr, 80).String())
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
}

func route(t *testing.T, s *storetest.Local, host, mode string) {
	t.Helper()
	var spec swarm.ServiceSpec
	spec.Name = strings.NewReplacer(".", "-", "*", "any").Replace(host)
	spec.Labels = map[string]string{"skep.http.host": host, "skep.http.port": "80", "skep.http.tls": mode}
	spec.Mode.Replicated = new(swarm.ReplicatedService)
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "shop"}
	s.Write(t, func(tx *store.Tx) { store.CreateService(tx, spec, nil) })
}

// lead runs a leader, which writes through s, until the test ends or stop is called.
func (r *rig) lead(s store.Proposer) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	cfg := Config{
		Store: s, Logger: slog.New(slog.NewTextHandler(r.t.Output(), nil)),
		recheck: 50 * time.Millisecond, patience: 50 * time.Millisecond, resolver: r.pebble.Resolver(),
		dns: r.dns, propagation: time.Second,
		Unconfirmed: func(uint64) ([]string, bool) {
			r.asked.Add(1)
			if r.unconfirmed.Load() {
				return []string{"n1"}, true
			}
			return nil, true
		},
	}
	var leader sync.WaitGroup
	leader.Go(func() {
		if err := Run(ctx, cfg); !errors.Is(err, context.Canceled) {
			r.t.Errorf("the term ended with %v", err)
		}
	})
	stop = func() {
		cancel()
		leader.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

// change writes an object of the swarm, which the leader may write at the same time.
func (r *rig) change(edit func(*store.Snapshot) object.Object) {
	r.t.Helper()
	for {
		tx := store.Begin(r.Snapshot())
		tx.Update(edit(tx.Base()))
		if _, err := r.Propose(r.t.Context(), tx); err == nil {
			return
		} else if !errors.Is(err, store.ErrSequence) {
			r.t.Fatal(err)
		}
	}
}

func (r *rig) settings() *object.Proxy {
	p, _ := r.Snapshot().Proxies.Get(object.ProxyID)
	return p
}

func (r *rig) set(edit func(*object.Proxy)) {
	r.t.Helper()
	r.change(func(*store.Snapshot) object.Object {
		p := r.settings().Clone().(*object.Proxy)
		edit(p)
		return p
	})
}

// edit changes the shop's record, to let time pass.
func (r *rig) edit(edit func(*object.Certificate)) {
	r.t.Helper()
	r.change(func(s *store.Snapshot) object.Object {
		c, _ := s.Certificates.Get("auto/" + shop)
		c = c.Clone().(*object.Certificate)
		edit(c)
		return c
	})
}

func (r *rig) until(what string, ok func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("waited in vain for %s\n%s", what, r.pebble.Log())
		}
	}
}

func (r *rig) await(id, what string, ok func(*object.Certificate) bool) (c *object.Certificate) {
	r.t.Helper()
	r.until(what, func() (found bool) {
		c, found = r.Snapshot().Certificates.Get(id)
		return found && ok(c)
	})
	return c
}

// issued waits for the shop's n-th certificate.
func (r *rig) issued(n int) *object.Certificate {
	r.t.Helper()
	return r.await("auto/"+shop, "a certificate", func(c *object.Certificate) bool { return len(c.Issued) >= n })
}

func (r *rig) fails(host, text string) *object.Certificate {
	r.t.Helper()
	return r.await("auto/"+host, text, func(c *object.Certificate) bool { return strings.Contains(c.Error, text) })
}

func (r *rig) wantOrders(n int) {
	r.t.Helper()
	if got := r.pebble.Orders(); got != n {
		r.t.Errorf("the authority has %d orders, want %d", got, n)
	}
}

// verify checks that a client with that root accepts the record's certificate for a host.
func verify(t *testing.T, c *object.Certificate, host string, root []byte) {
	t.Helper()
	pair, err := tls.X509KeyPair(c.Chain, c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	opts := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: at(c.NotBefore)}
	opts.Roots.AppendCertsFromPEM(root)
	opts.Intermediates.AppendCertsFromPEM(c.Chain)
	if _, err := pair.Leaf.Verify(opts); err != nil {
		t.Error(err)
	}
	if c.Error != "" || c.Failing != 0 || c.Order.URL != "" || c.Order.Token != "" || len(c.Order.PrivateKey) > 0 {
		t.Errorf("the attempt has left the error %q, the order %q or the token %q", c.Error, c.Order.URL, c.Order.Token)
	}
}

// failing is a store that takes a number of writes and refuses the others.
type failing struct {
	store.Proposer
	left atomic.Int32
}

func (f *failing) Propose(ctx context.Context, tx *store.Tx) (uint64, error) {
	if f.left.Add(-1) < 0 {
		return 0, errors.New("no space left on device")
	}
	return f.Proposer.Propose(ctx, tx)
}

// startPebble starts a second authority.
func (r *rig) startPebble() *pebbletest.Pebble {
	r.t.Helper()
	p := pebbletest.Start(r.t, pebbletest.Config{Address: newAddress()})
	p.SetAddresses(r.t, shop, r.proxy)
	return p
}
