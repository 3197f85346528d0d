package boot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"skep/appliance/boot/initctl"
	"skep/appliance/boot/netsetup"
)

// networkTimeout is how long the start waits for addresses. A card that has none by then gets it
// later.
const networkTimeout = 10 * time.Second

// networking makes the cards and the host name follow the settings.
type networking struct {
	journal  *journal
	problems *problems
	hardware *hardware
	file     *nodeFile
	network  *netsetup.Network

	mu       sync.Mutex // guards what follows
	settings initctl.Settings
	guarded  bool   // containers are kept from the metadata service
	id       string // 32 hexadecimal digits
}

// connect begins to configure all cards, and from then on new ones. It does not wait for them.
func (n *networking) connect(ctx context.Context) error {
	n.network = netsetup.New(netsetup.Config{ResolvConf: "/etc/resolv.conf", Log: n.journal.log, Problem: n.problems.set})
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		err = fmt.Errorf("loopback: %w", err)
	}
	err = errors.Join(err, n.follow(n.file.settingsOfFile()))
	go func() { // until the machine ends
		if err := n.network.Run(ctx); err != nil && ctx.Err() == nil {
			n.problems.set("network", err.Error())
		}
	}()
	go n.hardware.onNewDevices(ctx, n.network.Rescan) // until the machine ends
	return err
}

// awaitNetwork waits until the cards have their addresses, but not for long.
func (n *networking) awaitNetwork(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, networkTimeout)
	defer cancel()
	if n.network.Await(ctx) != nil {
		n.journal.log("network: not all interfaces have an address yet")
	}
}

// awaitAddresses comes before the node, which chooses its address and reads its name when it starts.
func (n *networking) awaitAddresses(ctx context.Context) error {
	n.awaitNetwork(ctx)
	go n.takeLateName(ctx) // until DHCP has sent a name
	if len(netsetup.PhysicalCards()) == 0 {
		return errors.New("this machine has no network interface, or none that the OS image has a driver for")
	}
	return n.follow(n.file.settingsOfFile())
}

// takeLateName gives the machine the name from a DHCP server that answers after the start. The node
// then restarts with it, if it is another one.
func (n *networking) takeLateName(ctx context.Context) {
	if n.network.AwaitHostname(ctx) != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.nameLocked(); err != nil {
		n.journal.log("host name: %v", err)
	}
}

func (nf *nodeFile) settingsOfFile() initctl.Settings { return initctl.SettingsOf(nf.cfg) }

// follow puts settings into effect. The node sends them whenever its file changes.
func (n *networking) follow(s initctl.Settings) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.settings = s
	name := cmp.Or(s.Hostname, n.file.origin.Hostname)
	network := n.file.origin.NetworkOf(s.Network)
	if len(network.Interfaces) == 0 {
		network.Interfaces = n.file.cloud.Bootstrap().Interfaces
	}
	n.network.Set(network, name)
	var err error
	// A metadata service that has the node file would give its join token to any container.
	if guard := n.file.origin.Cloud && !s.Metadata.Containers; guard != n.guarded {
		if err = n.file.cloud.Guard(guard); err == nil {
			n.guarded = guard
		}
	}
	return errors.Join(err, n.nameLocked())
}

// reconfigure waits for addresses if the network changes, because the node then chooses its own.
func (n *networking) reconfigure(ctx context.Context, s initctl.Settings) error {
	before := n.currentSettings()
	err := n.follow(s)
	if !s.SameInterfaces(before) {
		n.awaitNetwork(ctx)
	}
	return err
}

func (n *networking) currentSettings() initctl.Settings {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.settings
}
