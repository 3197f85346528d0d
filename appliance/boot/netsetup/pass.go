package netsetup

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
)

const (
	// retryInterval is the time after which a pass with an error is repeated.
	retryInterval = 5 * time.Second
	// idleInterval is the time between passes if nothing happens.
	idleInterval = 10 * time.Minute
)

// pass makes the kernel's state the wanted one, and returns the time until the next pass
// is due. The caller holds mu.
func (n *Network) pass(now time.Time) time.Duration {
	specs, problems := plan(n.wanted.Interfaces, n.cfg.Cards())
	next := idleInterval
	note := func(part string, err error) {
		if err != nil && problems[part] == "" {
			problems[part], next = err.Error(), min(next, retryInterval)
		}
	}
	note("lo", loopbackUp())
	n.removeStale(specs, note)
	for _, s := range specs {
		if s.Bond != nil { // its cards come first, and need it
			note(s.Name, createBond(s))
		}
	}
	for _, s := range specs {
		note(s.Name, n.configure(s, now))
	}
	for _, d := range n.devices {
		note(d.name, d.problem(now))
		next = min(next, d.nextChange(now))
	}
	note("resolv.conf", n.writeResolvConf())
	n.problems, n.ready = problems, ready(n.sorted(), now)
	close(n.passed)
	n.passed = make(chan struct{})
	return next
}

func loopbackUp() error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return bringUp(lo)
}

// removeStale forgets the cards that are gone, and deletes the bonds and VLANs that are
// no longer wanted as they are.
func (n *Network) removeStale(specs []spec, note func(string, error)) {
	for name, d := range n.devices {
		if slices.ContainsFunc(specs, func(s spec) bool {
			return s.Name == name && reflect.DeepEqual(s.Bond, d.spec.Bond) && reflect.DeepEqual(s.VLAN, d.spec.VLAN)
		}) {
			continue
		}
		d.stopClients()
		if d.spec.virtual() {
			if err := deleteLink(d.index); err != nil {
				note(name, err)
				continue
			}
		}
		delete(n.devices, name)
	}
}

// configure gives one device its settings.
func (n *Network) configure(s spec, now time.Time) error {
	defaultMTU := 0
	if s.VLAN != nil {
		parent, err := createVLAN(s)
		if err != nil {
			n.forget(s.Name)
			return err
		}
		defaultMTU = parent.Attrs().MTU
	}
	link, err := netlink.LinkByName(s.Name)
	if err != nil {
		n.forget(s.Name)
		return fmt.Errorf("find the interface: %w", err)
	}
	if s.Bond != nil && link.Type() != "bond" {
		return errors.New("another interface has this name")
	}
	d := n.devices[s.Name]
	if d == nil || d.index != link.Attrs().Index {
		n.forget(s.Name)
		d = newDevice(link)
		n.devices[s.Name] = d
	}
	d.spec = s
	d.dropLeases(now)
	err = errors.Join(d.setLink(link, defaultMTU), d.setAddresses(link, now), d.setRoutes(), d.observe(now))
	d.stopIdleClients()
	return err
}

func (n *Network) forget(name string) {
	if d := n.devices[name]; d != nil {
		d.stopClients()
		delete(n.devices, name)
	}
}

// ready reports whether a device has an address, and none is worth waiting for.
func ready(all []*device, now time.Time) bool {
	return slices.ContainsFunc(all, (*device).addressed) &&
		!slices.ContainsFunc(all, func(d *device) bool { return d.waiting(now) })
}
