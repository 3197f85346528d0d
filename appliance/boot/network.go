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

// networkTimeout is how long the boot waits for addresses. An interface that has none by then keeps trying in the
// background.
const networkTimeout = 10 * time.Second

// networking applies the network settings and the host name, first from the node file at boot, and then whenever the
// node sends changes. Package netsetup configures the interfaces.
type networking struct {
	journal  *journal
	problems *problems
	hardware *hardware
	file     *nodeFile
	network  *netsetup.Network

	mu       sync.Mutex // guards what follows
	settings initctl.Settings
	guarded  bool   // containers are blocked from the cloud's metadata service
	id       string // the machine ID: 32 hexadecimal digits
}

// connect starts to configure all interfaces, including those that appear later. It does not wait for addresses.
func (n *networking) connect(ctx context.Context) error {
	n.network = netsetup.New(netsetup.Config{ResolvConf: "/etc/resolv.conf", Log: n.journal.log, Problem: n.problems.set})
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		err = fmt.Errorf("loopback: %w", err)
	}
	err = errors.Join(err, n.apply(n.file.settingsOfFile()))
	go func() { // until the machine ends
		if err := n.network.Run(ctx); err != nil && ctx.Err() == nil {
			n.problems.set("network", err.Error())
		}
	}()
	go n.hardware.onNewDevices(ctx, n.network.Rescan) // until the machine ends
	return err
}

// awaitNetwork waits until the interfaces have their addresses, for at most networkTimeout.
func (n *networking) awaitNetwork(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, networkTimeout)
	defer cancel()
	if n.network.Await(ctx) != nil {
		n.journal.log("network: not all interfaces have an address yet")
	}
}

// awaitAddresses waits for the network before the node starts, because the node chooses its address and reads the
// host name only at startup.
func (n *networking) awaitAddresses(ctx context.Context) error {
	n.awaitNetwork(ctx)
	go n.applyLateHostname(ctx) // until DHCP has sent a name
	if len(netsetup.PhysicalCards()) == 0 {
		return errors.New("this machine has no network interface, or none that the OS image has a driver for")
	}
	return n.apply(n.file.settingsOfFile())
}

// applyLateHostname sets the host name from a DHCP server that responds only after the boot. If that changes the
// name, the node restarts to use it.
func (n *networking) applyLateHostname(ctx context.Context) {
	if n.network.AwaitHostname(ctx) != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.setHostnameLocked(); err != nil {
		n.journal.log("host name: %v", err)
	}
}

func (nf *nodeFile) settingsOfFile() initctl.Settings { return initctl.SettingsOf(nf.cfg) }

// apply puts settings into effect. The node sends them whenever its node file changes. Where they specify no host
// name or interfaces, those from the cloud or hypervisor are used.
func (n *networking) apply(s initctl.Settings) error {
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
	// If the node file came from a metadata service, any container could read its join token there. Block that,
	// unless the node file allows it.
	if guard := n.file.origin.Cloud && !s.Metadata.Containers; guard != n.guarded {
		if err = n.file.cloud.Guard(guard); err == nil {
			n.guarded = guard
		}
	}
	return errors.Join(err, n.setHostnameLocked())
}

// reconfigure applies changed settings. If the interfaces change, it waits for their addresses, because the node
// chooses its own address right afterwards.
func (n *networking) reconfigure(ctx context.Context, s initctl.Settings) error {
	before := n.currentSettings()
	err := n.apply(s)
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
