package appliance

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"

	"skep/admin"
	"skep/admin/config"
	"skep/admin/osimage/bundle"
	"skep/appliance/boot/initctl"
	"skep/appliance/environment"
	"skep/appliance/inspect"
	"skep/appliance/nodefile"
	"skep/appliance/nodefile/preflight"
	"skep/appliance/upgrade"
	"skep/net/modules"
)

var _ nodefile.Node = (*node)(nil)

// checkFiles returns an error for each file that a configuration needs and that is missing or wrong.
func checkFiles(c *config.Config) error {
	_, registries := registryHosts(c.Registries)
	_, keys := trustPolicy(c.Images.Trust)
	_, authorities := environment.Authorities(c.Authorities)
	_, certificates := serverTLS(c.Admin, nil, func() (tls.Certificate, error) { return tls.Certificate{}, nil })
	return errors.Join(registries, keys, authorities, certificates)
}

// checkLaterFiles checks the files that the node reads only when it needs them, if their keys change.
func (n *node) checkLaterFiles(from, to *config.Config) (err error) {
	note := func(key string, failed error) {
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", key, failed))
		}
	}
	if to.Swarm.Join != nil && n.Fresh() && !reflect.DeepEqual(from.Swarm.Join, to.Swarm.Join) {
		_, failed := to.Swarm.Join.Token.Token()
		note("swarm.join", failed)
	}
	if to.OS.UpdateKey != "" && to.OS != from.OS {
		key, failed := to.OS.Key()
		if failed == nil {
			_, failed = bundle.ParseKey(key)
		}
		note("os.update_key", failed)
	}
	for _, path := range to.Images.Preload {
		if !slices.Contains(from.Images.Preload, path) {
			_, failed := os.Stat(path)
			note("images.preload", failed)
		}
	}
	return err
}

// Check implements [nodefile.Node].
func (n *node) Check(ctx context.Context, from, to *config.Config) error {
	network, err := inspect.Network(n.hidesLink)
	if err != nil {
		return err
	}
	m := preflight.Machine{Image: upgrade.OnImage(), Disk: machineFindings().Disk, Interfaces: network.Interfaces, Listening: n.listening}
	if n.unlocked.Load() {
		m.Addresses = func(s config.Swarm) error { return n.membership.CheckFile(ctx, s) }
	}
	_, limits := containerDefaults(to)
	return errors.Join(checkCaller(admin.Caller(ctx), to), limits, checkFiles(to), n.checkLaterFiles(from, to), m.Check(ctx, from, to))
}

// checkCaller refuses a change that its author could not confirm.
func checkCaller(caller admin.Principal, to *config.Config) error {
	if caller.Transport == "swarm" && to.Admin.LocalExecOnly {
		return errors.New("admin.local_exec_only: with it no manager can reach this node's file; set it at the node's own address")
	}
	return nil
}

// Healthy implements [nodefile.Node].
func (n *node) Healthy(ctx context.Context) error {
	if !n.unlocked.Load() {
		return errors.New("it is locked")
	}
	return n.membership.Healthy(ctx)
}

// OwnAddress implements [nodefile.Node].
func (n *node) OwnAddress(ctx context.Context) error {
	if !n.unlocked.Load() {
		return errors.New("it is locked")
	}
	return n.membership.OwnAddress(ctx)
}

// Fresh implements [nodefile.Node].
func (n *node) Fresh() bool { return n.unlocked.Load() && n.membership.Fresh() }

// Flawed implements [nodefile.Node].
func (n *node) Flawed() error { return n.flaws.all() }

// Configure implements [nodefile.Node]. What fails is a flaw until a later call works.
func (n *node) Configure(ctx context.Context, c *config.Config) error {
	n.flaws.configuring.Lock()
	defer n.flaws.configuring.Unlock()
	n.level.Set(levelOf(c).Level())
	n.host.labels.Store(&c.Swarm.Labels)
	failed := []error{n.configureAdmin(c.Admin), tellFirstProcess(ctx, c), modules.Load(c.Modules...)}
	sysctls := environment.SetSysctls(c.Sysctls, n.dir.join("run", "sysctls"))
	if n.unlocked.Load() { // before that the kernel may lack the modules that have the settings
		hosts, registries := registryHosts(c.Registries)
		policy, keys := trustPolicy(c.Images.Trust)
		n.transfers.Configure(hosts, policy)
		n.membership.Refresh()
		n.keepUnlockKey()
		failed = append(failed, sysctls, registries, keys)
	}
	err := errors.Join(failed...)
	n.noteFlaw(ctx, "configuration", err)
	return err
}

// configureAdmin keeps the former certificates if the new ones cannot be read.
func (n *node) configureAdmin(a config.Admin) error {
	c, err := serverTLS(a, n.hosts(), n.ownCertificate)
	if c != nil {
		n.gate.SetTLS(c)
	}
	return err
}

// configureProcess applies the keys that only a new process takes.
func (n *node) configureProcess(ctx context.Context) {
	n.noteFlaw(ctx, "process", errors.Join(environment.SetProxy(n.cfg.Proxy), environment.Trust(n.cfg.Authorities, n.dir.join("run", "authorities"))))
	if upgrade.OnImage() {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(preflight.ImageKeys(n.cfg))) {
		if key == "network" {
			n.logger.WarnContext(ctx, "the node file's network section has no effect: this machine's own system configures its network")
			continue
		}
		n.noteFlaw(ctx, key, fmt.Errorf("%s has no effect: only the OS image has it", key))
	}
}

// tellFirstProcess makes the first process of the OS image follow a configuration.
func tellFirstProcess(ctx context.Context, c *config.Config) error {
	if !upgrade.OnImage() {
		return nil
	}
	return initctl.Send(ctx, initctl.Socket, initctl.Request{Configure: new(initctl.SettingsOf(c))})
}
