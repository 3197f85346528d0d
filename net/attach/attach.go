// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/net/dns"
	"skep/net/endpoint"
	"skep/net/ipam"
	"skep/net/link"
	"skep/net/nft"
	"skep/net/publish"
)

// Config configures an Attach.
type Config struct {
	// Dir has the node's choice of subnet, and the users' networks (local/<id>.json).
	Dir string
	// RunDir has the namespaces (netns/<id>) and the records (attach/<id>). They end
	// with the machine, so it should be on a tmpfs.
	RunDir string
	// Scope distinguishes the nodes of one machine: six hexadecimal digits.
	Scope string
	// Ranges are the blocks that the bridges' subnets are chosen from. The default is
	// [ipam.NodeRanges].
	Ranges []ipam.Range
	// Subnet, if it is valid, is the user's choice for the default bridge.
	Subnet netip.Prefix
	// Name returns the name of a container, for lists and errors. The default is none.
	Name func(id string) string
	// Names takes the names on the users' networks whenever they change, and Publish the
	// events of networks. They must not block, and may be nil.
	Names   func(map[string]*dns.Network)
	Publish func(events.Message)
	// Confined reports whether containers must not reach anything outside their bridge. A change
	// takes effect before the next endpoint is connected. It may be nil.
	Confined func() bool
	// OnlyIPv6 reports whether the machine reaches the internet by nothing else. It may be nil.
	OnlyIPv6 func() bool
	Logger   *slog.Logger
}

// Attach manages the attachments of a node.
type Attach struct {
	confinement confinement
	outbound6   outbound6

	name    func(id string) string
	log     *slog.Logger
	scope   string
	link    *link.Conn
	bridge  *defaultBridge
	local   publish.Network
	store   recordStore
	ranges  []ipam.Range
	names   func(map[string]*dns.Network)
	events  func(events.Message)
	guest   guest
	remover remover

	// defining is held while networks are made, repaired or removed; locked before all others.
	defining    sync.Mutex
	definitions LocalStore

	// filter holds the node's table while nobody writes it. To receive it locks the
	// table, to send it back unlocks it.
	filter chan *filter

	saving sync.Mutex // held while the next address is saved; locked before mu

	probing   sync.Mutex  // held while probes are sent; locked before mu
	lastProbe probeResult // guarded by probing

	mu       sync.Mutex
	networks map[string]*nodeNetwork  // guarded by mu; by ID
	records  map[string]*record       // guarded by mu; a record in it is not changed, but replaced
	busy     map[string]chan struct{} // guarded by mu; endpoints that a call works on; closed when it returns
	pool     *ipam.Pool               // guarded by mu; the default bridge's
	guard    nft.Table                // guarded by mu; see planGuard
	guarded  *Overlays                // guarded by mu; nil while the guard is that of an earlier process
	ports    *publish.Ports           // guarded by mu; its system calls do not block
}

// Open restores the attachments of an earlier process, and makes the bridge and the
// packet filter's table. Existing connections are not interrupted.
func Open(ctx context.Context, c Config) (*Attach, error) {
	if !regexp.MustCompile(`^[0-9a-f]{6}$`).MatchString(c.Scope) {
		return nil, fmt.Errorf("open networks: scope %q: not six hexadecimal digits", c.Scope)
	}
	if c.Ranges == nil {
		c.Ranges = ipam.NodeRanges()
	}
	if c.Name == nil {
		c.Name = func(string) string { return "" }
	}
	a := &Attach{
		name: c.Name, log: c.Logger, scope: c.Scope, ranges: c.Ranges, names: c.Names, events: c.Publish, confinement: confinement{ask: c.Confined},
		definitions: LocalStore(filepath.Join(c.Dir, "local")), networks: map[string]*nodeNetwork{},
		outbound6: outbound6{needed: c.OnlyIPv6},
		store:     recordStore{filepath.Join(c.RunDir, "attach"), filepath.Join(c.RunDir, "netns")},
		filter:    make(chan *filter, 1),
		records:   map[string]*record{}, busy: map[string]chan struct{}{}, ports: publish.NewPorts(),
	}
	if err := a.open(ctx, c); err != nil {
		return nil, errors.Join(fmt.Errorf("open networks: %w", err), a.Close())
	}
	return a, nil
}

func (a *Attach) open(ctx context.Context, c Config) (err error) {
	for _, dir := range []string{string(a.definitions), a.store.dir, a.store.namespaces} {
		if err = os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if a.link, err = link.Open(); err != nil {
		return err
	}
	f := &filter{}
	if f.conn, err = nft.Open(); err != nil {
		return err
	}
	a.filter <- f
	a.remover = remover{link: a.link, removing: make(chan struct{}, 1)}
	a.remover.removing <- struct{}{}
	found, err := a.store.load(c.Logger)
	if err != nil {
		return err
	}
	defs, err := a.definitions.Load(c.Logger)
	if err != nil {
		return err
	}
	name := "sk" + c.Scope
	a.bridge, err = openBridge(ctx, BridgeConfig{
		// The node needs this bridge, even if the user's ranges have no room for it.
		Ranges: slices.Concat(c.Ranges, ipam.NodeRanges()),
		Dir:    c.Dir, Name: name, Wanted: c.Subnet, Link: a.link, Taken: Allocated(defs), Busy: anyOnBridge(found),
		Subnet6: a.uniqueLocal("::/64"),
	})
	if err != nil {
		return err
	}
	a.guest = guest{chain: "SKEP-" + c.Scope, bridge: a.bridge.Name, besideDocker: filepath.Join(c.Dir, besideDockerFile), link: a.link, networks: a.allNetworks}
	a.local = publish.Network{Table: "skep-" + c.Scope, Bridge: name, Subnet: a.bridge.Subnet}
	a.guard = readGuard(f.conn, a.local.Table)
	if a.pool, err = ipam.New(a.bridge.Subnet, a.bridge.Gateway, a.sandbox()); err != nil {
		return err
	}
	a.pool.Resume(a.store.loadNext())
	if err = a.openNetworks(defs); err != nil {
		return err
	}
	return a.recover(ctx, found)
}

// Close ends the reservations of ports and leaves the kernel as it is.
func (a *Attach) Close() error {
	a.mu.Lock()
	a.ports.Close()
	a.mu.Unlock()
	if a.link != nil {
		a.link.Close()
	}
	select {
	case f := <-a.filter:
		return f.conn.Close()
	default:
		return nil
	}
}

// Destroy disconnects everything and removes the bridges and tables from the kernel, as a
// restart of the machine does. The networks' files stay, so the next [Open] has the
// networks again. The Attach cannot be used afterwards.
func (a *Attach) Destroy(ctx context.Context) error {
	a.bridge.hasIPv6.Store(false)
	if err := errors.Join(a.Retain(ctx, nil), a.GuardOverlays(ctx, Overlays{}), a.publish(ctx)); err != nil {
		return err
	}
	for _, n := range a.allNetworks() {
		if n.Name == onBridge {
			continue
		}
		if err := a.removeBridge(n); err != nil {
			return err
		}
		if err := a.dropNetwork(ctx, n); err != nil {
			return err
		}
	}
	f, err := a.lockFilter(ctx)
	if err != nil {
		return err
	}
	defer func() { a.filter <- f }()
	return errors.Join(f.conn.Delete(nft.IPv4, a.local.Table), a.guest.leave(f.conn), a.bridge.Remove())
}

// Attachment returns the attachment of an endpoint.
func (a *Attach) Attachment(id string) (endpoint.Attachment, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r, ok := a.records[id]
	if !ok {
		return endpoint.Attachment{}, false
	}
	return r.attachment(), true
}

// Attachments returns all attachments, in no order.
func (a *Attach) Attachments() []endpoint.Attachment {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := make([]endpoint.Attachment, 0, len(a.records))
	for _, r := range a.records {
		list = append(list, r.attachment())
	}
	return list
}

// Bridge describes the node's own network to packages that add devices to it.
type Bridge struct {
	Name    string // of the device
	Subnet  netip.Prefix
	Gateway netip.Addr
	// Sandbox is the address of the routing mesh, which no container gets.
	Sandbox netip.Addr
	// Refused says why the bridge cannot have [Config.Subnet].
	Refused error
}

// Bridge returns the network of endpoints on "bridge".
func (a *Attach) Bridge() Bridge {
	return Bridge{Name: a.bridge.Name, Subnet: a.bridge.Subnet, Gateway: a.bridge.Gateway, Sandbox: a.sandbox(), Refused: a.bridge.Refused}
}

func (a *Attach) sandbox() netip.Addr { return a.bridge.Gateway.Next() }

// lockEndpoint waits until no other call works on the endpoint. The returned function
// unlocks it.
func (a *Attach) lockEndpoint(ctx context.Context, id string) (func(), error) {
	for {
		a.mu.Lock()
		other, ok := a.busy[id]
		if !ok {
			mine := make(chan struct{})
			a.busy[id] = mine
			a.mu.Unlock()
			return func() {
				a.mu.Lock()
				delete(a.busy, id)
				a.mu.Unlock()
				close(mine)
			}, nil
		}
		a.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// device returns the name of an endpoint's device on the node. It contains the
// address, which no other endpoint has at the same time.
func (a *Attach) device(address netip.Addr) string {
	b := shortAddress(address).As4()
	return "v" + a.scope + hex.EncodeToString(b[:])
}

func (a *Attach) deviceAddress(name string) (netip.Addr, bool) {
	b, err := hex.DecodeString(strings.TrimPrefix(name, "v"+a.scope))
	if err != nil {
		return netip.Addr{}, false
	}
	return netip.AddrFromSlice(b)
}

func (a *Attach) saveNext() {
	a.saving.Lock()
	defer a.saving.Unlock()
	a.mu.Lock()
	next := a.pool.Next()
	a.mu.Unlock()
	if err := a.store.saveNext(next); err != nil {
		a.log.Warn("did not save the next address", "err", err)
	}
}

// checkInterval is how often Run compares the kernel with the records.
const checkInterval = 10 * time.Second
