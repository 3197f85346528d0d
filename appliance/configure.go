package appliance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"skep/admin"
	"skep/admin/config"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/appliance/nodeapi"
	"skep/appliance/nodefile"
	"skep/appliance/nodefile/apply"
	"skep/net/modules"
)

var _ nodefile.Node = (*node)(nil)

// Check implements [nodefile.Node].
func (n *node) Check(ctx context.Context, from, to *config.Config) error {
	network, err := nodeapi.Network(n.links.hides)
	if err != nil {
		return err
	}
	m := apply.Preflight{Image: upgrade.OnImage(), Disk: hostos.Findings().Disk, Interfaces: network.Interfaces, Listening: slices.Concat(n.front.Listening(), n.front.forUsers())}
	m.Mounted = hostos.Findings().Disks
	if n.unlocked.Load() {
		m.Addresses = func(s config.Swarm) error { return n.membership.CheckFile(ctx, s) }
	}
	_, limitsErr := apply.ContainerDefaults(to)
	return errors.Join(checkCaller(admin.Caller(ctx), to), limitsErr, apply.CheckFiles(to), apply.CheckLaterFiles(from, to, n.Fresh), m.Check(ctx, from, to))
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
func (n *node) Flawed() error { return n.flaws.Err() }

// Configure implements [nodefile.Node]. What fails is a flaw until a later call works.
func (n *node) Configure(ctx context.Context, c *config.Config) error {
	n.configuring.Lock()
	defer n.configuring.Unlock()
	n.level.Set(levelOf(c).Level())
	n.host.SetLabels(c.Swarm.Labels)
	n.access.SetFile(ctx, c.Admin)
	failed := []error{n.front.SetCertificates(ctx, c.Admin, n.hosts(), n.ownCertificate), hostos.Configure(ctx, c), modules.Load(c.Modules...)}
	sysctlsErr := n.setSysctls(c.Sysctls)
	if n.unlocked.Load() { // before that the kernel may lack the modules that have the settings
		hosts, registriesErr := apply.RegistryHosts(c.Registries)
		policy, keysErr := apply.TrustPolicy(c.Images.Trust)
		n.transfers.Configure(hosts, policy)
		n.membership.Refresh()
		n.unlockKey.Update()
		failed = append(failed, sysctlsErr, registriesErr, keysErr)
	}
	err := errors.Join(failed...)
	n.flaws.Note(ctx, "configuration", err)
	return err
}

func (n *node) setSysctls(wanted map[string]string) error {
	file := n.dir.Join("run", "sysctls")
	if upgrade.OnImage() {
		return apply.SetImageSysctls(wanted, file)
	}
	return apply.SetSysctls(wanted, file)
}

// configureProcess applies the keys that only a new process takes.
func (n *node) configureProcess(ctx context.Context) {
	n.flaws.Note(ctx, "process", errors.Join(apply.SetProxy(n.cfg.Proxy), apply.Trust(n.cfg.Authorities, n.dir.Join("run", "authorities"))))
	if upgrade.OnImage() {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(apply.ImageKeys(n.cfg))) {
		if key == "network" {
			n.logger.WarnContext(ctx, "the node file's network section has no effect: this machine's own system configures its network")
			continue
		}
		n.flaws.Note(ctx, key, fmt.Errorf("%s has no effect: only the OS image has it", key))
	}
}
