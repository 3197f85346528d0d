package appliance

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/volume"

	"skep/admin/config"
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
		n.disks.Further = append(n.disks.Further, d.MountPoint())
	}
	n.disks.Expected = status.OpenExpected(n.dir.Join("os", "mounts"), n.dir.Path(), n.disks.Further, nextboot.Listed)
	hasKeys, err := identity.Exists(n.dir.Path())
	n.nextBoot = &nextboot.Checker{
		Started: n.cfg, Stored: n.file.Stored, IsUnit: n.shutdown.UnderSystemd(), Disks: n.disks.Expected,
		Levels: nextboot.OpenLevels(n.dir.Join("os", "levels"), !hasKeys && err == nil),
		Node:   func() nextboot.Node { return bootFacts(ctx, n) },
	}
	if upgrade.OnImage() {
		n.nextBoot.Image = hostos.Findings
	}
	return nil
}

func bootFacts(ctx context.Context, n *node) nextboot.Node {
	levels := n.nextBoot.Levels
	facts := nextboot.Node{Locks: true, AdmitsUsers: len(n.front.forUsers()) > 0}
	if n.unlocked.Load() {
		keys := n.keys.State()
		facts.Locks = keys.Locked
		if keys.RaftID == "" {
			levels.SetSwarm(0)
		} else if s, err := n.membership.Replica(); err == nil {
			levels.SetSwarm(max(s.Cluster().Level(), levels.Swarm())) // a replica that starts passes through earlier levels
		}
		facts.HasVolumes = n.system != nil && hasNamedVolume(ctx, n.volumes)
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

// CheckBoot implements [nodefile.Node].
func (n *node) CheckBoot(file *config.Config) error { return n.nextBoot.CheckFile(file) }
