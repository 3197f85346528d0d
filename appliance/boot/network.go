package boot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vishvananda/netlink"

	"skep/appliance/boot/initctl"
	"skep/appliance/boot/netsetup"
)

// networkTimeout is how long the start waits for addresses. A card that has none by then gets it
// later.
const networkTimeout = 10 * time.Second

// connect begins to configure all cards, and from then on new ones. It does not wait for them.
func (m *machine) connect(ctx context.Context) error {
	m.network = netsetup.New(netsetup.Config{ResolvConf: "/etc/resolv.conf", Log: m.journal.log, Problem: m.problems.set})
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		err = fmt.Errorf("loopback: %w", err)
	}
	err = errors.Join(err, m.follow(m.settingsOfFile()))
	go func() { // until the machine ends
		if err := m.network.Run(ctx); err != nil && ctx.Err() == nil {
			m.problems.set("network", err.Error())
		}
	}()
	go m.onNewDevices(ctx, m.network.Rescan) // until the machine ends
	return err
}

// awaitNetwork waits until the cards have their addresses, but not for long.
func (m *machine) awaitNetwork(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, networkTimeout)
	defer cancel()
	if m.network.Await(ctx) != nil {
		m.journal.log("network: not all cards have an address yet")
	}
}

// awaitAddresses comes before the node, which chooses its address and reads its name when it starts.
func (m *machine) awaitAddresses(ctx context.Context) error {
	m.awaitNetwork(ctx)
	go m.takeLateName(ctx) // until DHCP has sent a name
	if len(netsetup.PhysicalCards()) == 0 {
		return errors.New("this machine has no network card, or none that the system knows")
	}
	return m.follow(m.settingsOfFile())
}

// takeLateName gives the machine the name from a DHCP server that answers after the start. The node
// then restarts with it, if it is another one.
func (m *machine) takeLateName(ctx context.Context) {
	if m.network.AwaitHostname(ctx) != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.nameLocked(); err != nil {
		m.journal.log("host name: %v", err)
	}
}

func (m *machine) settingsOfFile() initctl.Settings { return initctl.SettingsOf(m.cfg) }

// follow puts settings into effect. The node sends them whenever its file changes.
func (m *machine) follow(s initctl.Settings) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settings = s
	name := cmp.Or(s.Hostname, m.origin.Hostname)
	network := m.origin.NetworkOf(s.Network)
	if len(network.Interfaces) == 0 {
		network.Interfaces = m.cloud.Bootstrap().Interfaces
	}
	m.network.Set(network, name)
	var err error
	// A metadata service that has the node file would give its join token to any container.
	if guard := m.origin.Cloud && !s.Metadata.Containers; guard != m.guarded {
		if err = m.cloud.Guard(guard); err == nil {
			m.guarded = guard
		}
	}
	return errors.Join(err, m.nameLocked())
}
