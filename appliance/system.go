package appliance

import (
	"context"
	"errors"
	"time"

	"skep/admin/engine/skepapi"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/appliance/parts"
)

// This file has what a node does only on Skep's OS image, where it also manages the machine: OS updates, installation
// and shutdown. On other systems machine.system is nil.

// openSystem detects the OS image.
func (m *machine) openSystem(context.Context) (err error) {
	m.system, err = hostos.Open(hostos.Config{
		Dir: m.dir.Join("os"), Version: Version, UpdateKey: UpdateKey, File: m.file, Install: m.cfg.Install, Flaws: &m.flaws, Logger: m.logger,
		NextBoot: m.nextBoot,
	})
	return err
}

// os returns the implementation of the "skep os" API. If the machine does not run the OS image, it returns a nil
// interface rather than a nil pointer.
func (m *machine) os() skepapi.OS {
	if m.system == nil {
		return nil
	}
	return m.system
}

// runOSImageParts runs the background jobs of the OS image, if the machine runs it.
func (m *machine) runOSImageParts(ctx context.Context) error {
	s := m.system
	if s == nil {
		return nil
	}
	// These jobs confirm an OS update once the node is healthy, install the OS without an operator, keep disk space
	// free for "skep os debug", and drain the node before a requested reboot or power-off.
	loops := []parts.Loop{parts.NewLoop("slots", s.ConfirmUpdate), parts.NewLoop("install", s.InstallUnattended), parts.NewLoop("reserve", hostos.KeepReserve), parts.NewLoop("power", s.AwaitEnd)}
	// The name may then come from DHCP, and the node must restart if it changes.
	if m.cfg.Hostname == "" {
		loops = append(loops, parts.NewLoop("name", func(ctx context.Context) error { return hostos.FollowName(ctx, m.host.Name()) }))
	}
	return parts.Run(ctx, loops)
}

// runUntilShutdown runs the parts of an unlocked node.
//
// On the OS image it also handles a shutdown of the machine. It first tells the swarm, so that other nodes take over
// the tasks at once, and then stops the containers. The parts must keep running while the swarm is told, so they get
// a context that is cancelled only after that.
func (n *node) runUntilShutdown(ctx context.Context, loops []parts.Loop) error {
	if !upgrade.OnImage() {
		return parts.Run(ctx, loops)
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
	err := parts.Run(inner, loops)
	if !n.machine.shutdown.Signalled() {
		return err // the machine stays up and the node is restarted, so the containers keep running
	}
	// The extra seconds let the kernel clean up containers that had to be killed.
	ending, done := context.WithTimeout(context.WithoutCancel(ctx), initctl.LongestGrace+5*time.Second)
	defer done()
	return errors.Join(err, n.workloads.containers.Halt(ending, initctl.LongestGrace))
}
