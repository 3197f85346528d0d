package engine_test

import (
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
)

func TestService_GetsNoNewEmptyFolderInPlaceOfDockersFiles(t *testing.T) {
	w := newReleaseSwarm(t)
	mounting := func(name, version, source string, constraints ...string) swarm.ServiceSpec {
		spec := idle(name, version)
		spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: source, Target: "/d"}}
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: constraints}
		return spec
	}
	const logs, here = "/var/lib/docker/containers", "node.role==manager"
	w.put(mounting("backup", "1", "/var/lib/docker/volumes", here), "")
	w.put(mounting("backup", "1", "/var/lib/docker/volumes/pg/_data", here), "as in pg:/data")
	w.put(mounting("ship", "1", logs, here), "cannot mount "+logs)
	w.do("POST /skep/services/check", mounting("ship", "1", logs, here), "cannot mount "+logs)
	w.do("POST /skep/stacks/s/releases", api.ReleaseRequest{
		Services: []swarm.ServiceSpec{mounting("ship", "1", logs, here)}, ResolveImage: api.ResolveNever,
	}, "service s_ship: cannot mount "+logs)

	// The worker does not answer, and may have Docker.
	w.put(mounting("anywhere", "1", logs), "")

	// This one was stored without the check.
	w.m.store.Write(t, func(tx *store.Tx) { store.CreateService(tx, mounting("old", "1", logs, here), nil) })
	w.put(mounting("old", "2", logs, here), "")
	w.release(mounting("old", "3", logs, here))
}
