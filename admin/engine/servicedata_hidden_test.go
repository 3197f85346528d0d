package engine_test

import (
	"context"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
)

func TestData_NoOtherServiceRunsTheSameProgramOnLocalData(t *testing.T) {
	for data, m := range map[string]mount.Mount{"old": named("old"), "/srv/pg": {Type: mount.TypeBind, Source: "/srv/pg"}} {
		w := newDataSwarm(t)
		w.do("POST /volumes/create", `{"Name":"old"}`, "")
		on := func(node string, spec swarm.ServiceSpec) swarm.ServiceSpec {
			spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==" + node}}
			return spec
		}
		label := labelspec.Shared + "=" + data
		w.put(on("node1", withMounts("db", 1, m)), "")
		w.put(withMounts("second", 1, m), label)
		w.put(withServiceLabels(withMounts("staging_db", 1, m), api.StackLabel+"=staging"), label)
		w.put(withImage(withMounts("backup", 1, m), "other"), "")
		w.put(withServiceLabels(withMounts("meant", 1, m), label), "")

		// An update may not bring them together either.
		w.put(on("wrk1", withMounts("elsewhere", 1, m)), "")
		w.put(withMounts("elsewhere", 1, m), label)
		w.put(on("node1", withMounts("off", 0, m)), "")
		w.put(on("node1", withMounts("off", 1, m)), label)

		// A pair that exists can still be edited.
		w.put(withMounts("meant", 1, m), label)
		w.put(on("node1", withServiceLabels(withMounts("db", 1, m), "team=a")), "")
	}
}

func TestData_ADeployRunsNoProgramOfAnotherStackOnItsDirectory(t *testing.T) {
	w := newDataSwarm(t)
	w.put(withServiceLabels(withMounts("prod_db", 1, mount.Mount{Type: mount.TypeBind, Source: "/srv/pg"}), api.StackLabel+"=prod"), "")
	w.do("POST /skep/stacks/staging/plan", api.StackRequest{Compose: "services: {db: {image: base, volumes: ['/srv/pg:/data0']}}"}, labelspec.Shared+"=/srv/pg")
}

func TestData_ARenamedServiceDoesNotLeaveItsAnonymousVolume(t *testing.T) {
	w := newDataSwarm(t)
	inStack := func(name, image string, labels ...string) swarm.ServiceSpec {
		return withServiceLabels(withImage(withMounts(name, 1), image), append(labels, api.StackLabel+"=s", api.ImageLabel+"="+image)...)
	}
	const volume = "s_db_anon.rows.1"
	w.put(inStack("s_db", "db"), "")
	w.settle(volume, w.m.nodeID)
	w.do("POST /skep/stacks/s/plan", api.StackRequest{Compose: "services: {pg: {image: db}}", Prune: true}, "mount that volume by its name")
	const byName = "services: {pg: {image: db, volumes: ['old:/rows']}}\nvolumes: {old: {external: true, name: " + volume + "}}"
	w.do("POST /skep/stacks/s/plan", api.StackRequest{Compose: byName, Prune: true}, "")
	w.put(inStack("s_second", "db"), "") // the first is still there

	// Docker's client prunes first.
	w.do("DELETE /services/s_db", "", "")
	w.put(inStack("s_pg", "db"), labelspec.Anywhere+"="+volume)
	replaced := inStack("s_db", "db")
	replaced.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "s_new", Target: "/rows"}}
	w.put(replaced, labelspec.Anywhere+"="+volume)
	w.put(inStack("s_other", "db2"), "")
	w.put(inStack("s_fresh", "db", labelspec.Anywhere+"="+volume), "")
	w.set(volume, func(v *object.Volume) { v.Vacant = object.VacantSoFar })
	w.put(inStack("s_no-data", "db"), "")
	w.set(volume, func(v *object.Volume) { v.Vacant = 0 })

	keeps := inStack("s_pg", "db")
	keeps.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: volume, Target: "/rows"}}
	w.put(keeps, "")
	w.wantUses("s_pg", volume)
	w.put(inStack("s_third", "db"), "")
	pg := w.stored("s_pg")
	w.m.store.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Task{ID: "t", ServiceID: pg.ID, SpecVersion: pg.SpecVersion, Slot: 1, NodeID: w.m.nodeID, RunningSince: 1})
	})
	w.put(inStack("s_db", "db"), "would run the same program as s_pg") // the old name would get that volume too
}

func TestData_ANewMountHidesNoData(t *testing.T) {
	for name, tt := range map[string]struct {
		added   mount.Mount
		label   string
		refusal string
	}{
		"a volume":         {added: mount.Mount{Type: mount.TypeVolume, Source: "new", Target: "/data0/rows"}, refusal: labelspec.Anywhere + "=/data0/rows"},
		"a directory":      {added: mount.Mount{Type: mount.TypeBind, Source: "/srv/new", Target: "/data0/rows/"}, refusal: labelspec.Anywhere + "=/data0/rows"},
		"without a name":   {added: mount.Mount{Type: mount.TypeVolume, Target: "/data0/rows"}, refusal: labelspec.Anywhere + "=/data0/rows"},
		"with the label":   {added: mount.Mount{Type: mount.TypeVolume, Source: "new", Target: "/data0/rows"}, label: "/data0/rows"},
		"a read-only file": {added: mount.Mount{Type: mount.TypeBind, Source: "/srv/a.conf", Target: "/data0/a.conf", ReadOnly: true}},
		"next to it":       {added: mount.Mount{Type: mount.TypeVolume, Source: "new", Target: "/data01"}},
		"the same files": {added: mount.Mount{
			Type: mount.TypeVolume, Source: "pg", Target: "/data0/rows", VolumeOptions: &mount.VolumeOptions{Subpath: "rows"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDataSwarm(t)
			w.put(withMounts("db", 1, named("pg")), "")
			w.settle("pg", w.m.nodeID)
			db := withServiceLabels(withMounts("db", 1, named("pg")), labelspec.Anywhere+"="+tt.label)
			db.TaskTemplate.ContainerSpec.Mounts = append(db.TaskTemplate.ContainerSpec.Mounts, tt.added)
			w.put(db, tt.refusal)
		})
	}

	w := newDataSwarm(t)
	w.put(withServiceLabels(withMounts("s_db", 1, named("s_pg")), api.StackLabel+"=s"), "")
	const file = "services: {db: {image: base, volumes: ['pg:/data0', 'new:/data0/rows']}}\nvolumes: {pg: {}, new: {}}"
	w.do("POST /skep/stacks/s/plan", api.StackRequest{Compose: file}, "db has its data at /data0/rows in rows in volume s_pg, and would get volume s_new there")
}

func TestData_TheLabelOfOneServiceOpensAVolumeToNoOther(t *testing.T) {
	w := newDataSwarm(t)
	label := labelspec.Shared + "=pg"
	w.put(withMounts("db", 1, named("pg")), "")
	w.settle("pg", w.m.nodeID)
	w.put(withServiceLabels(withMounts("repair", 1, named("pg")), label), "")
	w.wantOptions("pg", "shared=true")
	w.put(withMounts("db", 2, named("pg")), label)
	w.do("DELETE /services/repair", "", "")
	w.put(withMounts("db", 2, named("pg")), label)
	w.put(withImage(withMounts("stranger", 1, named("pg")), "other"), label)
	if homes.StopsFirst(w.m.store.Snapshot(), w.stored("db")) == "" {
		t.Error("db may be updated start-first")
	}
	w.put(withMounts("db", 1, named("pg")), "")
	w.wantOptions("pg")
}

func TestData_TheServicesOfAStackShareAnExternalVolume(t *testing.T) {
	for _, first := range []uint64{1, 3} {
		w := newDataSwarm(t)
		inStack := func(name string, replicas uint64) swarm.ServiceSpec {
			return withServiceLabels(withMounts(name, replicas, named("files")), api.StackLabel+"=s")
		}
		w.put(inStack("s_worker", first), "")
		w.put(inStack("s_web", 1), "")
		w.wantOptions("files", "shared=true")
		w.settle("files", w.m.nodeID)
		w.put(inStack("s_web", 2), labelspec.Shared+"=files")
		w.put(withImage(withMounts("stranger", 1, named("files")), "other"), labelspec.Shared+"=files")
		w.do("DELETE /services/s_web", "", "")
		w.put(inStack("s_worker", first), "")
	}
}

func TestData_AGlobalServiceOnOneNodeKeepsItsData(t *testing.T) {
	w := newDataSwarm(t)
	db := func(node, volume string) swarm.ServiceSpec {
		spec := withMounts("db", 1, named(volume))
		spec.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==" + node}}
		return spec
	}
	w.put(db("node1", "pg"), "")
	w.runHere("db")
	w.put(db("node1", "renamed"), labelspec.Anywhere+"=pg")
	w.put(db("wrk1", "pg"), "allow that node, or give the service the label "+labelspec.Anywhere+"=pg")
	w.put(withServiceLabels(withImage(db("node1", "pg"), "db"), labelspec.Anywhere+"=pg"), "")
	w.put(withServiceLabels(withImage(db("wrk1", "pg"), "db"), labelspec.Anywhere+"=pg"), labelspec.Anywhere+"=pg,/rows")
	w.put(db("none", "pg"), "") // that is how a global service is switched off
}

func TestData_AProjectsDatabaseGetsNoEmptyReplica(t *testing.T) {
	w := newDataSwarm(t)
	const volume = "s_db_anon.data0.1"
	db := func(replicas uint64, labels ...string) swarm.ServiceSpec {
		return withServiceLabels(withMounts("s_db", replicas, swarmMount("s_db_anon.data0.{{.Task.Slot}}")), labels...)
	}
	w.put(db(1), "")
	w.settle(volume, w.m.nodeID)
	label := labelspec.Anywhere + "=/data0"
	w.put(db(2), label)
	w.put(db(2, label), "")
}

func TestData_ANewImagesVolumeHidesNoData(t *testing.T) {
	w := newVolumeSwarm(t, func(c *engine.Config) {
		c.DeclaredVolumes = func(_ context.Context, image string, _ *registry.AuthConfig) ([]string, error) {
			return map[string][]string{"below": {"/data0/rows"}, "below2": {"/data0/rows"}, "same": {"/data0"}}[image], nil
		}
	})
	w.loseWorker()
	db := func(image string) swarm.ServiceSpec { return withImage(withMounts("db", 1, named("pg")), image) }
	w.put(db("base"), "")
	w.settle("pg", w.m.nodeID)
	w.put(db("same"), "")
	w.put(db("below"), labelspec.Anywhere+"=/data0/rows")

	kept := db("below")
	part := mount.Mount{Type: mount.TypeVolume, Source: "pg", Target: "/data0/rows", VolumeOptions: &mount.VolumeOptions{Subpath: "rows"}}
	kept.TaskTemplate.ContainerSpec.Mounts = append(kept.TaskTemplate.ContainerSpec.Mounts, part)
	w.put(kept, "")

	// A service that has always had that VOLUME can be updated.
	always := func(image string) swarm.ServiceSpec { return withImage(withMounts("always", 1, named("files")), image) }
	w.put(always("below"), "")
	w.settle("files", w.m.nodeID)
	w.put(always("below2"), "")
}

func TestData_ADataStoreWithOtherOptionsIsTheSameProgram(t *testing.T) {
	for port, refusal := range map[string]string{"5432/tcp": labelspec.Shared + "=/srv/pg", "8080/tcp": ""} {
		w := newVolumeSwarm(t, func(c *engine.Config) {
			c.ExposedPorts = func(context.Context, string, *registry.AuthConfig) ([]string, error) { return []string{port}, nil }
		})
		w.loseWorker()
		directory := mount.Mount{Type: mount.TypeBind, Source: "/srv/pg"}
		first, second := withMounts("first", 1, directory), withMounts("second", 1, directory)
		first.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
		second.TaskTemplate.ContainerSpec.Args = []string{"-c", "max_connections=50"}
		w.put(first, "")
		w.put(second, refusal)
	}
}

func TestData_AVolumeThatAStackSharesCanBeAdopted(t *testing.T) {
	for stack, refusal := range map[string]string{"s": "", "other": "would both write"} {
		w := newDataSwarm(t)
		w.do("POST /volumes/create", `{"Name":"old"}`, "")
		w.put(withServiceLabels(withMounts("s_web", 1, named("old")), api.StackLabel+"=s"), "")
		w.put(withServiceLabels(withImage(withMounts("worker", 1, named("old")), "other"), api.StackLabel+"="+stack), "")
		w.do("POST /skep/volumes/old/adopt", api.AdoptRequest{Node: "node1"}, refusal)
	}
}

func TestData_TheLabelForAMovedMountKeepsItsVolumeProtected(t *testing.T) {
	w := newDataSwarm(t)
	w.put(withMounts("db", 1, named("pg")), "")
	w.settle("pg", w.m.nodeID)
	moved := func(replicas uint64, labels ...string) swarm.ServiceSpec {
		spec := withServiceLabels(withMounts("db", replicas, named("pg")), labels...)
		spec.TaskTemplate.ContainerSpec.Mounts[0].Target = "/rows"
		return spec
	}
	label := labelspec.Anywhere + "=/data0"
	w.put(moved(1), label)
	w.put(moved(1, label), "")
	w.put(moved(2, label), labelspec.Shared+"=pg")
}

func TestData_ADataStoreGetsNoReplicasOnTheVolumeOfItsStack(t *testing.T) {
	for port, refusal := range map[string]string{"5432/tcp": labelspec.Shared + "=s_pg", "8080/tcp": ""} {
		w := newVolumeSwarm(t, func(c *engine.Config) {
			c.ExposedPorts = func(context.Context, string, *registry.AuthConfig) ([]string, error) { return []string{port}, nil }
		})
		w.loseWorker()
		w.put(withImage(withServiceLabels(withMounts("s_backup", 1, named("s_pg")), api.StackLabel+"=s"), "other"), "")
		w.put(withServiceLabels(withMounts("s_db", 2, named("s_pg")), api.StackLabel+"=s"), refusal)
	}
}
