package appliance

import (
	"context"
	"errors"
	"time"

	"skep/admin/engine/skepapi"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
)

// openSystem detects the OS image.
func (m *machine) openSystem(context.Context) (err error) {
	m.system, err = hostos.Open(hostos.Config{
		Dir: m.dir.Join("os"), Version: Version, UpdateKey: UpdateKey, File: m.file, Install: m.cfg.Install, Flaws: &m.flaws, Logger: m.logger,
		NextBoot: m.nextBoot,
	})
	return err
}

// os returns the OS image for the API, nil if the machine does not run one.
func (m *machine) os() skepapi.OS {
	if m.system == nil {
		return nil
	}
	return m.system
}

// followSystem runs the parts of the OS image, if the machine runs one.
func (m *machine) followSystem(ctx context.Context) error {
	s := m.system
	if s == nil {
		return nil
	}
	parts := []part{{"slots", s.ConfirmUpdate}, {"install", s.InstallUnattended}, {"reserve", hostos.KeepReserve}, {"power", s.AwaitEnd}}
	if m.cfg.Hostname == "" {
		parts = append(parts, part{"name", func(ctx context.Context) error { return hostos.FollowName(ctx, m.host.Name()) }})
	}
	return run(ctx, parts)
}

// runWithMachine runs the parts of an unlocked node. When the machine of an OS image ends,
// it informs the swarm, so that other nodes take over its tasks at once, and then
// stops the containers.
func (n *node) runWithMachine(ctx context.Context, parts []part) error {
	if !upgrade.OnImage() {
		return run(ctx, parts)
	}
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		if n.machine.shutdown.Signalled() {
			n.member.membership.Farewell(inner)
		}
		cancel()
	})
	defer stop()
	err := run(inner, parts)
	if !n.machine.shutdown.Signalled() {
		return err // it failed, and is started again
	}
	// The last seconds are for the kernel to end what was killed.
	ending, done := context.WithTimeout(context.WithoutCancel(ctx), initctl.LongestGrace+5*time.Second)
	defer done()
	return errors.Join(err, n.workloads.containers.Halt(ending, initctl.LongestGrace))
}
