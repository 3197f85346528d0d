package volumes

import (
	"slices"

	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

// A backup is verified, and a dump is loaded, in a restore test: an isolated container with the image and the secrets
// of a service that uses the volume, and with a scratch volume in place of the real one. This file chooses that
// service, and describes the container. Package exec/tasks runs it.

// RestoreTestUser returns the service to use for the restore tests of a volume. It prefers a long-running service that
// writes to the volume, such as the database itself. It returns false if no service mounts the volume.
func RestoreTestUser(s *store.Snapshot, v *object.Volume) (User, bool) {
	users := NewUsage(s).Users(v)
	if len(users) == 0 {
		return User{}, false
	}
	// The lowest penalty wins. Being a job weighs most, then mounting read-only, then being scaled to 0.
	penalty := func(u User) (d int) {
		if object.IsJob(u.Service.Spec.Mode) {
			d += 4
		}
		if u.ReadOnly {
			d += 2
		}
		if object.ScaledToZero(&u.Service.Spec) {
			d++
		}
		return d
	}
	return slices.MinFunc(users, func(a, b User) int { return penalty(a) - penalty(b) }), true
}

// AlsoWritten returns the names of the swarm's other volumes that a user of v can write to. The restore test
// that loads a dump has empty directories in their place, and keeps nothing of them.
func AlsoWritten(s *store.Snapshot, v *object.Volume, user User) (names []string) {
	for _, use := range UsesIn(s, user.Service, max(user.Slot, 1)) {
		if use.Name != v.Name && !use.Mount.ReadOnly {
			names = append(names, use.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// RestoreTestCompanions returns the names of the other volumes of v's backup set that [RestoreTestUser] mounts.
func RestoreTestCompanions(s *store.Snapshot, v *object.Volume) (names []string) {
	user, used := RestoreTestUser(s, v)
	if !used {
		return nil
	}
	uses := UsesIn(s, user.Service, max(user.Slot, 1))
	for _, m := range NewUsage(s).BackupSet(v)[1:] {
		if slices.ContainsFunc(uses, func(use Use) bool { return use.Name == m.Name }) {
			names = append(names, m.Name)
		}
	}
	return names
}

// RestoreTestTask returns a task of [RestoreTestUser] with its secrets and configs, in the form in which a node gets
// its tasks. It returns nil if there is no such service or node. The task is never stored.
func RestoreTestTask(s *store.Snapshot, v *object.Volume, node string) *object.Assignment {
	user, used := RestoreTestUser(s, v)
	n, exists := s.Nodes.Get(node)
	if !used || !exists {
		return nil
	}
	svc := user.Service
	rev := s.Revision(svc.ID, svc.SpecVersion)
	if rev == nil {
		return nil
	}
	a := &object.Assignment{
		Task:     &object.Task{ID: ident.NewID(), ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: max(user.Slot, 1), NodeID: node},
		Revision: rev,
		Node:     object.NodeInfo{ID: node, Hostname: n.Description.Hostname, Platform: n.Description.Platform},
	}
	for _, ref := range rev.Spec.ContainerSpec.Secrets {
		if secret, ok := s.Secrets.Get(ref.SecretID); ok {
			a.Secrets = append(a.Secrets, secret)
		}
	}
	for _, ref := range rev.Spec.ContainerSpec.Configs {
		if config, ok := s.Configs.Get(ref.ConfigID); ok {
			a.Configs = append(a.Configs, config)
		}
	}
	return a
}
