package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/config"
	"skep/appliance/boot/blockdev"
	"skep/net/modules"
)

// Preflight describes the machine against which a new node file is checked.
type Preflight struct {
	// Image is set on the OS image, and Disk is the disk that it started from.
	Image bool
	Disk  string
	// Mounted are the disks of the node file with which the machine has booted.
	Mounted []config.Disk
	// Interfaces are the network interfaces.
	Interfaces []api.Interface
	// Listening are the addresses of the admin API that are open.
	Listening []config.Listener
	// Addresses returns why the node could not choose its addresses with a section swarm.
	Addresses func(config.Swarm) error
}

// Check returns all reasons for which the machine cannot go from one configuration to another.
func (m Preflight) Check(ctx context.Context, from, to *config.Config) error {
	var errs []error
	if to.DataDir != from.DataDir {
		errs = append(errs, fmt.Errorf("data_dir: cannot be changed here, because the node has its data in %s, and would start empty; "+
			"to move it, stop the node, move the directory and edit the file by hand", from.DataDir))
	}
	if !m.Image {
		for _, key := range slices.Sorted(maps.Keys(ImageKeys(to))) {
			// A file that serves both kinds of machines may have the key network, as long as it stays the same.
			tolerated := key == "network" && reflect.DeepEqual(to.Network, from.Network)
			if !tolerated {
				errs = append(errs, fmt.Errorf("%s: supported only on Skep's OS image; on this machine, configure it in the host operating system", key))
			}
		}
	}
	sameNetwork := !m.Image || reflect.DeepEqual(from.Network.Interfaces, to.Network.Interfaces)
	if !sameNetwork {
		// The machine's future addresses are not known yet, so only the trial can show whether they work.
		errs = append(errs, m.cards(to.Network.Interfaces))
	} else {
		errs = append(errs, m.swarm(ctx, from.Swarm, to.Swarm), m.listeners(ctx, to.Admin.Listen))
	}
	return errors.Join(append(errs, kernel(from, to, sameNetwork), m.disks(from, to), m.bridge(from.Containers.Subnet, to.Containers.Subnet))...)
}

// bridge refuses a new subnet for containers that has an address of the machine.
func (m Preflight) bridge(from, to netip.Prefix) error {
	for _, i := range m.Interfaces {
		if j := slices.IndexFunc(i.Addresses, to.Overlaps); j >= 0 && to != from {
			return fmt.Errorf("containers.subnet: %s overlaps %s of %s; choose a range that the machine does not use", to, i.Addresses[j], i.Name)
		}
	}
	return nil
}

// ImageKeys returns the keys of c that only the OS image has, with their values.
func ImageKeys(c *config.Config) map[string]any {
	all := map[string]any{
		"network": c.Network, "disks": c.Disks, "encryption": c.Encryption, "unlock": c.Unlock, "install": c.Install,
	}
	for key, value := range all {
		if reflect.ValueOf(value).IsZero() {
			delete(all, key)
		}
	}
	return all
}

// cards refuses interfaces that name a card which the machine lacks. Bonds and VLANs of the file count as cards.
func (m Preflight) cards(all []config.Interface) (err error) {
	known := slices.Clone(m.Interfaces)
	for _, i := range all {
		if i.Bond != nil || i.VLAN != nil {
			known = append(known, api.Interface{Name: i.Name})
		}
	}
	need := func(n int, what string, is func(api.Interface) bool) {
		if !slices.ContainsFunc(known, is) {
			err = errors.Join(err, fmt.Errorf("network.interfaces[%d]: this machine has no network interface %s; it has %s", n, what, m.cardNames()))
		}
	}
	for n, i := range all {
		var parts []string
		switch {
		case i.Bond != nil:
			parts = i.Bond.Of
		case i.VLAN != nil:
			parts = []string{i.VLAN.On}
		default:
			need(n, strings.TrimSpace(i.Name+" "+i.MAC), func(c api.Interface) bool {
				nameFits := i.Name == "" || i.Name == c.Name
				macFits := i.MAC == "" || i.MAC == c.MAC
				return nameFits && macFits
			})
		}
		for _, part := range parts {
			need(n, part, func(c api.Interface) bool { return c.Name == part || c.MAC == part })
		}
	}
	return err
}

func (m Preflight) cardNames() string {
	var names []string
	for _, i := range m.Interfaces {
		if i.MAC != "" {
			names = append(names, fmt.Sprintf("%s (%s)", i.Name, i.MAC))
		}
	}
	return strings.Join(names, ", ")
}

// swarm checks the addresses in the section swarm, each of which may also be the name of a card.
func (m Preflight) swarm(ctx context.Context, from, to config.Swarm) (err error) {
	listenHost, listenPort, _ := net.SplitHostPort(to.Listen)
	formerHost, formerPort, _ := net.SplitHostPort(from.Listen)
	for _, k := range []struct{ key, from, to string }{
		{key: "swarm.listen", from: formerHost, to: listenHost},
		{key: "swarm.advertise", from: from.Advertise, to: to.Advertise},
		{key: "swarm.data_path.address", from: from.DataPath.Address, to: to.DataPath.Address},
	} {
		_, parseErr := netip.ParseAddr(k.to)
		namesCard := k.to != "" && parseErr != nil
		hasCard := slices.ContainsFunc(m.Interfaces, func(i api.Interface) bool { return i.Name == k.to })
		if k.to != k.from && namesCard && !hasCard {
			err = errors.Join(err, fmt.Errorf("%s: this machine has no network interface %s; it has %s", k.key, k.to, m.cardNames()))
		}
	}
	if err != nil {
		return err
	}
	_, parseErr := netip.ParseAddr(listenHost)
	isAddress := parseErr == nil || listenHost == ""
	if isAddress && to.Listen != from.Listen {
		if listenPort == formerPort {
			listenPort = "0" // the node itself has the port, so only the address is tried
		}
		if err := canListen(ctx, admin.Endpoint{Network: "tcp", Address: net.JoinHostPort(listenHost, listenPort)}); err != nil {
			return fmt.Errorf("swarm.listen: %w", err)
		}
	}
	if m.Addresses != nil && !reflect.DeepEqual(from, to) {
		if err := m.Addresses(to); err != nil {
			return fmt.Errorf("swarm: %w", err)
		}
	}
	return nil
}

// listeners tries the addresses of the admin API that are not open.
func (m Preflight) listeners(ctx context.Context, all []config.Listener) (err error) {
	for _, l := range all {
		if slices.Contains(m.Listening, l) {
			continue
		}
		e := admin.Endpoint{Network: l.Network, Address: l.Address}
		host, port, splitErr := net.SplitHostPort(l.Address)
		isTCP := splitErr == nil && l.Network == "tcp"
		if isTCP && m.hasPort(port) {
			e.Address = net.JoinHostPort(host, "0") // the node itself has the port, so only the address is tried
		}
		if listenErr := canListen(ctx, e); listenErr != nil {
			err = errors.Join(err, fmt.Errorf("admin.listen: %w", listenErr))
		}
	}
	return err
}

func (m Preflight) hasPort(port string) bool {
	return slices.ContainsFunc(m.Listening, func(l config.Listener) bool { return l.Network == "tcp" && strings.HasSuffix(l.Address, ":"+port) })
}

func canListen(ctx context.Context, e admin.Endpoint) error {
	opened, err := admin.Listen(ctx, admin.ListenConfig{Endpoints: []admin.Endpoint{e}, TLS: new(admin.Gate).TLS()})
	if err != nil {
		return err
	}
	return opened[0].Close()
}

// kernel checks that the kernel has the modules and the settings of a new file.
func kernel(from, to *config.Config, sameNetwork bool) (err error) {
	added := slices.DeleteFunc(slices.Clone(to.Modules), func(name string) bool { return slices.Contains(from.Modules, name) })
	for _, name := range added {
		if !modules.Exists(name) {
			err = errors.Join(err, fmt.Errorf("modules: this machine's kernel has no module %s", name))
		}
	}
	if len(added) > 0 || !sameNetwork {
		return err // a new module or interface may bring a setting that does not exist yet
	}
	for _, name := range slices.Sorted(maps.Keys(to.Sysctls)) {
		if info, statErr := os.Stat(SysctlPath(name)); statErr != nil || info.IsDir() {
			err = errors.Join(err, fmt.Errorf("sysctls: this machine's kernel has no setting %s", name))
		}
	}
	return err
}

// disks checks the disks that a new file adds, and the one on which it installs the system.
func (m Preflight) disks(from, to *config.Config) (err error) {
	if !m.Image {
		return nil
	}
	for i, d := range to.Disks {
		if slices.Contains(from.Disks, d) {
			continue
		}
		if _, diskErr := blockdev.ToMount(blockdev.List(), d, m.Disk); diskErr != nil {
			err = errors.Join(err, fmt.Errorf("disks[%d]: %w", i, diskErr))
		}
		// If the mount point has a disk now, the files are that disk's, and go away with it.
		replaces := slices.ContainsFunc(m.Mounted, func(o config.Disk) bool { return o.MountPoint() == d.MountPoint() })
		if files, _ := os.ReadDir(d.MountPoint()); len(files) > 0 && !replaces {
			err = errors.Join(err, fmt.Errorf("disks[%d]: %s has files, which the disk would hide; mount the disk elsewhere, and move the files with 'skep os debug'", i, d.Mount))
		}
	}
	newTarget := to.Install.Disk != "" && to.Install != from.Install
	runsFromMemory := m.Disk == "" // only such a machine installs itself
	if newTarget && runsFromMemory {
		if _, findErr := blockdev.FindWhole(blockdev.List(), to.Install.Disk); findErr != nil {
			err = errors.Join(err, fmt.Errorf("install.disk: %w", findErr))
		}
	}
	return err
}
