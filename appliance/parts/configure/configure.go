// Package configure is the part of a node that applies its node file to the other parts.
package configure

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
	"skep/appliance/parts/access"
	"skep/appliance/parts/front"
	"skep/appliance/parts/imagestore"
	"skep/appliance/parts/machine"
	"skep/appliance/parts/member"
	"skep/net/modules"
)

// Configurer validates a node file (the node's configuration) and applies it to the running node. Package nodefile
// decides when to call it, and rolls back changes that fail.
type Configurer struct {
	machine   *machine.Machine
	member    *member.Member
	front     *front.Front
	admission *access.Admission
	images    *imagestore.Images
	level     *slog.LevelVar
	logger    *slog.Logger
	// configuring is held during [Configurer.Configure].
	configuring sync.Mutex
}

var _ nodefile.Node = (*Configurer)(nil)

// New returns the configurer of the given parts, and of the level of the node's log.
func New(m *machine.Machine, mb *member.Member, f *front.Front, a *access.Admission, img *imagestore.Images, level *slog.LevelVar) *Configurer {
	return &Configurer{machine: m, member: mb, front: f, admission: a, images: img, level: level, logger: m.Logger}
}

// Check implements [nodefile.Node]. It reports why the node could not change from one file to the other, and applies
// nothing.
func (cf *Configurer) Check(ctx context.Context, from, to *config.Config) error {
	network, err := nodeapi.Network(cf.machine.Links.Owns)
	if err != nil {
		return err
	}
	m := apply.Preflight{Image: upgrade.OnImage(), Disk: hostos.Findings().Disk, Interfaces: network.Interfaces}
	m.Listening = slices.Concat(cf.front.Listening, cf.front.ForUsers())
	m.Mounted = hostos.Findings().Disks
	if cf.member.Unlocked.Load() {
		m.Addresses = func(s config.Swarm) error { return cf.member.Membership.CheckFile(ctx, s) }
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
func (cf *Configurer) Healthy(ctx context.Context) error {
	if !cf.member.Unlocked.Load() {
		return errors.New("the node is locked")
	}
	return cf.member.Membership.Healthy(ctx)
}

// OwnAddress implements [nodefile.Node].
func (cf *Configurer) OwnAddress(ctx context.Context) error {
	if !cf.member.Unlocked.Load() {
		return errors.New("the node is locked")
	}
	return cf.member.Membership.OwnAddress(ctx)
}

// Fresh implements [nodefile.Node].
func (cf *Configurer) Fresh() bool { return cf.member.Unlocked.Load() && cf.member.Membership.Fresh() }

// Flawed implements [nodefile.Node]. It returns the errors of the settings that could not be applied.
func (cf *Configurer) Flawed() error { return cf.machine.Flaws.Err() }

// Configure implements [nodefile.Node]. It applies as much of c as it can. Settings that fail are recorded as
// "flaws", which "skep status" shows until a later call succeeds.
func (cf *Configurer) Configure(ctx context.Context, c *config.Config) error {
	cf.configuring.Lock()
	defer cf.configuring.Unlock()
	cf.level.Set(LevelOf(c).Level())
	cf.machine.Host.SetLabels(c.Swarm.Labels)
	cf.admission.Access.SetFile(ctx, c.Admin)
	failed := []error{
		cf.front.SetCertificates(ctx, c.Admin, cf.machine.Hosts(), cf.machine.OwnCertificate),
		hostos.Configure(ctx, c),
		cf.machine.Metadata.Set(!c.Metadata.Containers),
		modules.Load(c.Modules...),
	}
	sysctlsErr := cf.setSysctls(c.Sysctls)
	// The remaining parts exist only on an unlocked node. Errors of sysctls also count only then, because the
	// kernel modules that provide them may not be loaded before.
	if cf.member.Unlocked.Load() {
		hosts, registriesErr := apply.RegistryHosts(c.Registries)
		policy, keysErr := apply.TrustPolicy(c.Images.Trust)
		cf.images.Transfers.Configure(hosts, policy)
		cf.member.Membership.Refresh()
		cf.member.UnlockKey.Update()
		failed = append(failed, sysctlsErr, registriesErr, keysErr)
	}
	err := errors.Join(failed...)
	cf.machine.Flaws.Note(ctx, "configuration", err)
	return err
}

func (cf *Configurer) setSysctls(wanted map[string]string) error {
	file := cf.machine.Dir.Join("run", "sysctls")
	if upgrade.OnImage() {
		return apply.SetImageSysctls(wanted, file)
	}
	return apply.SetSysctls(wanted, file)
}

// ConfigureProcess applies the settings that can be set only once, when the process starts: the outgoing proxy and
// additional CAs. It also reports settings that have no effect outside the OS image.
func (cf *Configurer) ConfigureProcess(ctx context.Context) {
	proxyErr := apply.SetProxy(cf.machine.Config.Proxy)
	trustErr := apply.Trust(cf.machine.Config.Authorities, cf.machine.Dir.Join("run", "authorities"))
	cf.machine.Flaws.Note(ctx, "process", errors.Join(proxyErr, trustErr))
	if upgrade.OnImage() {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(apply.ImageKeys(cf.machine.Config))) {
		if key == "network" {
			cf.logger.WarnContext(ctx, "ignoring the network section of the node file: the host operating system configures this machine's network")
			continue
		}
		cf.machine.Flaws.Note(ctx, key, fmt.Errorf("%s has no effect: it is supported only on Skep's OS image", key))
	}
}

// CheckBoot implements [nodefile.Node]. It checks whether the file would still work at the machine's next boot.
func (cf *Configurer) CheckBoot(file *config.Config) error {
	return cf.machine.NextBoot.CheckFile(file)
}

// LevelOf returns the level of the log that a node file asks for.
func LevelOf(c *config.Config) *slog.LevelVar {
	level := new(slog.LevelVar)
	_ = level.UnmarshalText([]byte(c.Log.Level)) // config.Parse has checked it
	return level
}
