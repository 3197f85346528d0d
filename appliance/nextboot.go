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
		n.machine.disks.Further = append(n.machine.disks.Further, d.MountPoint())
	}
	n.machine.disks.Expected = status.OpenExpected(n.machine.dir.Join("os", "mounts"), n.machine.dir.Path(), n.machine.disks.Further, nextboot.Listed)
	hasKeys, err := identity.Exists(n.machine.dir.Path())
	n.machine.nextBoot = &nextboot.Checker{
		Started: n.machine.cfg, Stored: n.machine.file.Stored, IsUnit: n.machine.shutdown.UnderSystemd(), Disks: n.machine.disks.Expected,
		Levels: nextboot.OpenLevels(n.machine.dir.Join("os", "levels"), !hasKeys && err == nil),
		Node:   func() nextboot.Node { return n.bootFacts(ctx) },
	}
	if upgrade.OnImage() {
		n.machine.nextBoot.Image = hostos.Findings
	}
	return nil
}

func (n *node) bootFacts(ctx context.Context) nextboot.Node {
	levels := n.machine.nextBoot.Levels
	facts := nextboot.Node{Locks: true, AdmitsUsers: len(n.front.forUsers()) > 0}
	if n.member.unlocked.Load() {
		keys := n.member.keys.State()
		facts.Locks = keys.Locked
		if keys.RaftID == "" {
			levels.SetSwarm(0)
		} else if s, err := n.member.membership.Replica(); err == nil {
			levels.SetSwarm(max(s.Cluster().Level(), levels.Swarm())) // a replica that starts passes through earlier levels
		}
		facts.HasVolumes = n.machine.system != nil && hasNamedVolume(ctx, n.workloads.volumes)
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
