package appliance

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/volume"

	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/appliance/nextboot"
	"skep/appliance/status"
	"skep/exec/volumes"
	"skep/pki/identity"
)

// openNextBoot opens what the node remembers of earlier boots, and its check of the next one. It comes before anything
// can write to the mount point of a disk that is gone.
func (n *node) openNextBoot(ctx context.Context) error {
	for _, d := range hostos.Findings().Disks {
		n.machine.Disks.Further = append(n.machine.Disks.Further, d.MountPoint())
	}
	n.machine.Disks.Expected = status.OpenExpected(n.machine.Dir.Join("os", "mounts"), n.machine.Dir.Path(), n.machine.Disks.Further, nextboot.Listed)
	hasKeys, err := identity.Exists(n.machine.Dir.Path())
	n.machine.NextBoot = &nextboot.Checker{
		Started: n.machine.Config, Stored: n.machine.File.Stored, IsUnit: n.machine.Shutdown.UnderSystemd(), Disks: n.machine.Disks.Expected,
		Levels: nextboot.OpenLevels(n.machine.Dir.Join("os", "levels"), !hasKeys && err == nil),
		Node:   func() nextboot.Node { return n.bootFacts(ctx) },
	}
	if upgrade.OnImage() {
		n.machine.NextBoot.Image = hostos.Findings
	}
	return nil
}

func (n *node) bootFacts(ctx context.Context) nextboot.Node {
	levels := n.machine.NextBoot.Levels
	facts := nextboot.Node{Locks: true, AdmitsUsers: len(n.front.ForUsers()) > 0}
	if n.member.Unlocked.Load() {
		keys := n.member.Keys.State()
		facts.Locks = keys.Locked
		if keys.RaftID == "" {
			levels.SetSwarm(0)
		} else if s, err := n.member.Membership.Replica(); err == nil {
			levels.SetSwarm(max(s.Cluster().Level(), levels.Swarm())) // a replica that starts passes through earlier levels
		}
		facts.HasVolumes = n.machine.System != nil && hasNamedVolume(ctx, n.workloads.Volumes)
	}
	facts.SwarmLevel = levels.Swarm()
	return facts
}

func hasNamedVolume(ctx context.Context, s *volumes.Store) bool {
	list, _ := s.List(ctx, false) // only measuring can fail
	return slices.ContainsFunc(list, func(v volume.Volume) bool {
		_, isAnonymous := v.Labels[volumes.Anonymous]
		return !isAnonymous && v.Options["device"] == ""
	})
}
