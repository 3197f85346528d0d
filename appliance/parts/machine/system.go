package machine

import (
	"context"

	"skep/admin/engine/skepapi"
	"skep/appliance/hostos"
	"skep/appliance/parts"
)

// This file has what a node does only on Skep's OS image, where it also manages the machine: OS updates, installation
// and shutdown. On other systems machine.system is nil.

// OpenSystem detects the OS image.
func (m *Machine) OpenSystem(context.Context) (err error) {
	m.System, err = hostos.Open(hostos.Config{
		Dir: m.Dir.Join("os"), Version: m.Build.Version, UpdateKey: m.Build.UpdateKey, File: m.File, Install: m.Config.Install, Flaws: &m.Flaws, Logger: m.Logger,
		NextBoot: m.NextBoot,
	})
	return err
}

// OS returns the implementation of the "skep os" API. If the machine does not run the OS image, it returns a nil
// interface rather than a nil pointer.
func (m *Machine) OS() skepapi.OS {
	if m.System == nil {
		return nil
	}
	return m.System
}

// RunOSImageParts runs the background jobs of the OS image, if the machine runs it.
func (m *Machine) RunOSImageParts(ctx context.Context) error {
	s := m.System
	if s == nil {
		return nil
	}
	// These jobs confirm an OS update once the node is healthy, install the OS without an operator, keep disk space
	// free for "skep os debug", and drain the node before a requested reboot or power-off.
	loops := []parts.Loop{parts.NewLoop("slots", s.ConfirmUpdate), parts.NewLoop("install", s.InstallUnattended), parts.NewLoop("reserve", hostos.KeepReserve), parts.NewLoop("power", s.AwaitEnd)}
	// The name may then come from DHCP, and the node must restart if it changes.
	if m.Config.Hostname == "" {
		loops = append(loops, parts.NewLoop("name", func(ctx context.Context) error { return hostos.FollowName(ctx, m.Host.Name()) }))
	}
	return parts.Run(ctx, loops)
}
