package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"skep/admin"
	"skep/admin/config"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/appliance/nodeapi"
	"skep/appliance/nodefile"
	"skep/appliance/nodefile/apply"
	"skep/net/modules"
)

// configurer validates a node file (the node's configuration) and applies it to the running node. Package nodefile
// decides when to call it, and rolls back changes that fail.
type configurer struct {
	machine   *machine
	member    *member
	front     *front
	admission *admission
	images    *imageParts
	level     *slog.LevelVar
	logger    *slog.Logger
	// configuring is held during [configurer.Configure].
	configuring sync.Mutex
}

var _ nodefile.Node = (*configurer)(nil)

// Check implements [nodefile.Node]. It reports why the node could not change from one file to the other, and applies
// nothing.
func (cf *configurer) Check(ctx context.Context, from, to *config.Config) error {
	network, err := nodeapi.Network(cf.machine.links.hides)
	if err != nil {
		return err
	}
	m := apply.Preflight{Image: upgrade.OnImage(), Disk: hostos.Findings().Disk, Interfaces: network.Interfaces}
	m.Listening = slices.Concat(cf.front.listening, cf.front.forUsers())
	m.Mounted = hostos.Findings().Disks
	if cf.member.unlocked.Load() {
		m.Addresses = func(s config.Swarm) error { return cf.member.membership.CheckFile(ctx, s) }
	}
	_, limitsErr := apply.ContainerDefaults(to)
	return errors.Join(
		checkCaller(admin.Caller(ctx), to),
		limitsErr,
		apply.CheckFiles(to),
		apply.CheckLaterFiles(from, to, cf.Fresh),
		m.Check(ctx, from, to),
	)
}

// checkCaller rejects a change that would lock its author out, who then could not confirm it.
func checkCaller(caller admin.Principal, to *config.Config) error {
	if caller.Transport == "swarm" && to.Admin.LocalExecOnly {
		return errors.New("admin.local_exec_only cannot be set through a manager, because managers could then no longer reach this node's node file; connect to the node directly to set it")
	}
	return nil
}

// Healthy implements [nodefile.Node]. A locked node, whose keystore waits for the unlock key, is never healthy.
func (cf *configurer) Healthy(ctx context.Context) error {
	if !cf.member.unlocked.Load() {
		return errors.New("the node is locked")
	}
	return cf.member.membership.Healthy(ctx)
}

// OwnAddress implements [nodefile.Node].
func (cf *configurer) OwnAddress(ctx context.Context) error {
	if !cf.member.unlocked.Load() {
		return errors.New("the node is locked")
	}
	return cf.member.membership.OwnAddress(ctx)
}

// Fresh implements [nodefile.Node].
func (cf *configurer) Fresh() bool { return cf.member.unlocked.Load() && cf.member.membership.Fresh() }

// Flawed implements [nodefile.Node]. It returns the errors of the settings that could not be applied.
func (cf *configurer) Flawed() error { return cf.machine.flaws.Err() }

// Configure implements [nodefile.Node]. It applies as much of c as it can. Settings that fail are recorded as
// "flaws", which "skep status" shows until a later call succeeds.
func (cf *configurer) Configure(ctx context.Context, c *config.Config) error {
	cf.configuring.Lock()
	defer cf.configuring.Unlock()
	cf.level.Set(levelOf(c).Level())
	cf.machine.host.SetLabels(c.Swarm.Labels)
	cf.admission.access.SetFile(ctx, c.Admin)
	failed := []error{
		cf.front.SetCertificates(ctx, c.Admin, cf.machine.hosts(), cf.machine.ownCertificate),
		hostos.Configure(ctx, c),
		modules.Load(c.Modules...),
	}
	sysctlsErr := cf.setSysctls(c.Sysctls)
	// The remaining parts exist only on an unlocked node. Errors of sysctls also count only then, because the
	// kernel modules that provide them may not be loaded before.
	if cf.member.unlocked.Load() {
		hosts, registriesErr := apply.RegistryHosts(c.Registries)
		policy, keysErr := apply.TrustPolicy(c.Images.Trust)
		cf.images.transfers.Configure(hosts, policy)
		cf.member.membership.Refresh()
		cf.member.unlockKey.Update()
		failed = append(failed, sysctlsErr, registriesErr, keysErr)
	}
	err := errors.Join(failed...)
	cf.machine.flaws.Note(ctx, "configuration", err)
	return err
}

func (cf *configurer) setSysctls(wanted map[string]string) error {
	file := cf.machine.dir.Join("run", "sysctls")
	if upgrade.OnImage() {
		return apply.SetImageSysctls(wanted, file)
	}
	return apply.SetSysctls(wanted, file)
}

// configureProcess applies the settings that can be set only once, when the process starts: the outgoing proxy and
// additional CAs. It also reports settings that have no effect outside the OS image.
func (cf *configurer) configureProcess(ctx context.Context) {
	proxyErr := apply.SetProxy(cf.machine.cfg.Proxy)
	trustErr := apply.Trust(cf.machine.cfg.Authorities, cf.machine.dir.Join("run", "authorities"))
	cf.machine.flaws.Note(ctx, "process", errors.Join(proxyErr, trustErr))
	if upgrade.OnImage() {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(apply.ImageKeys(cf.machine.cfg))) {
		if key == "network" {
			cf.logger.WarnContext(ctx, "ignoring the network section of the node file: the host operating system configures this machine's network")
			continue
		}
		cf.machine.flaws.Note(ctx, key, fmt.Errorf("%s has no effect: it is supported only on Skep's OS image", key))
	}
}

// CheckBoot implements [nodefile.Node]. It checks whether the file would still work at the machine's next boot.
func (cf *configurer) CheckBoot(file *config.Config) error {
	return cf.machine.nextBoot.CheckFile(file)
}
