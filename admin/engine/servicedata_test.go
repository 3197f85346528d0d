package engine_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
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
	"skep/store/volumes"
)

// newDataSwarm returns a swarm whose worker is down, so that only the manager is asked for its local volumes. The image db
// declares /rows and /tmp, db2 only /other, and unknown cannot be looked up.
func newDataSwarm(t *testing.T) *volumeSwarm {
	t.Helper()
	w := newVolumeSwarm(t, func(c *engine.Config) {
		c.DeclaredVolumes = func(_ context.Context, image string, _ *registry.AuthConfig) ([]string, error) {
			if image == "unknown" {
				return nil, errors.New("no registry")
			}
			return map[string][]string{"db": {"/rows/", "/tmp"}, "db2": {"/other"}}[image], nil
		}
	})
	w.loseWorker()
	return w
}

func named(name string) mount.Mount { return mount.Mount{Type: mount.TypeVolume, Source: name} }

func withImage(spec swarm.ServiceSpec, image string) swarm.ServiceSpec {
	spec.TaskTemplate.ContainerSpec.Image = image
	return spec
}

func withServiceLabels(spec swarm.ServiceSpec, pairs ...string) swarm.ServiceSpec {
	spec.Labels = pairsOf(pairs)
	return spec
}

// wantUses checks the swarm volumes that the next task of a service would get.
func (w *volumeSwarm) wantUses(service string, names ...string) {
	w.t.Helper()
	var got []string
	for _, use := range volumes.UsesIn(w.m.store.Snapshot(), w.stored(service), 1) {
		got = append(got, use.Name)
	}
	if slices.Sort(got); !slices.Equal(got, names) {
		w.t.Fatalf("service %s uses %q, want %q", service, got, names)
	}
}

func TestData_TheNewVolumesOfASingleTaskAreSwarmVolumes(t *testing.T) {
	w := newDataSwarm(t)
	db := withImage(withMounts("db", 1, named("pg"), mount.Mount{Type: mount.TypeVolume}), "db")
	w.put(db, "")
	w.wantUses("db", "db_anon.data1.1", "db_anon.rows.1", "pg")
	before := w.stored("db")
	if got := before.Spec.TaskTemplate.ContainerSpec.Mounts; !reflect.DeepEqual(got, db.TaskTemplate.ContainerSpec.Mounts) {
		t.Errorf("the mounts read back as %+v", got)
	}
	w.put(db, "")
	if w.stored("db").SpecVersion != before.SpecVersion {
		t.Error("the same spec has replaced the task")
	}
	w.do("DELETE /volumes/db_anon.rows.1", "", "in use by service db")
}

func TestData_OtherVolumesStayLocal(t *testing.T) {
	w := newDataSwarm(t)
	w.do("POST /volumes/create", `{"Name":"exists"}`, "")
	with := func(name string, o mount.VolumeOptions) mount.Mount {
		return mount.Mount{Type: mount.TypeVolume, Source: name, VolumeOptions: &o}
	}
	for _, spec := range []swarm.ServiceSpec{
		withMounts("existing", 1, named("exists")),
		withImage(withMounts("replicas", 2, named("each")), "db"),
		withMounts("joins-replicas", 1, named("each")),
		withMounts("off", 0, named("later")),
		withMounts("slots", 1, named("pg{{.Task.Slot}}")),
		withMounts("driver", 1, with("aa", mount.VolumeOptions{DriverConfig: &mount.Driver{Name: "local"}})),
		withMounts("label", 1, with("bb", mount.VolumeOptions{Labels: pairsOf([]string{labelspec.Local + "=true"})})),
		withServiceLabels(withImage(withMounts("anywhere", 1, named("cache")), "db"), labelspec.Anywhere+"=cache,/rows"),
		withImage(plainJob("job"), "db"),
	} {
		w.put(spec, "")
		w.wantUses(spec.Name)
	}
	w.put(withMounts("off", 1, named("later")), "")
	w.wantUses("off", "later")
}

func TestData_AnAnonymousVolumeOutlivesItsImageAndItsService(t *testing.T) {
	w := newDataSwarm(t)
	db := func(image string) swarm.ServiceSpec { return withImage(withMounts("db", 1), image) }
	w.put(db("db"), "")
	w.settle("db_anon.rows.1", w.m.nodeID)
	warnsOf(t, w.update(db("db2")), "keeps its files at /rows")
	w.wantUses("db", "db_anon.other.1", "db_anon.rows.1")

	w.put(withServiceLabels(db("db2"), labelspec.Anywhere+"=/rows"), "")
	w.wantUses("db", "db_anon.other.1")
	w.put(db("db2"), "")
	w.wantUses("db", "db_anon.other.1", "db_anon.rows.1")

	w.do("DELETE /services/db", "", "")
	w.put(db("db"), "")
	w.wantUses("db", "db_anon.rows.1")
}

func TestData_AnAnonymousVolumeIsKeptAgainAfterReplicas(t *testing.T) {
	w := newDataSwarm(t)
	w.put(withImage(withMounts("db", 1), "db"), "")
	w.put(withImage(withMounts("db", 3), "db"), "")
	w.wantUses("db")
	w.put(withImage(withMounts("db", 1), "db"), "")
	w.wantUses("db", "db_anon.rows.1")
}

func TestData_AnEmptyRecordNeverHidesAnAnonymousVolumeOfTheNode(t *testing.T) {
	w := newDataSwarm(t)
	w.put(withImage(withMounts("db", 1), "unknown"), "")
	w.runHere("db")
	w.put(withImage(withMounts("db", 1), "db"), "")
	w.wantUses("db")
	w.put(withImage(withMounts("db", 1, mount.Mount{Type: mount.TypeTmpfs}), "db"), "")
	w.wantUses("db")
}

func TestData_AVolumeThatWasFilledByHandHoldsItsTaskDespiteConstraints(t *testing.T) {
	w := newDataSwarm(t)
	w.do("POST /volumes/create", `{"Name":"filled"}`, "")
	db := withMounts("db", 1, named("filled"))
	db.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==wrk1"}}
	w.put(db, "")
	if n, _ := w.m.store.Snapshot().Nodes.Get(w.m.nodeID); !slices.Equal(homes.Marked(n), []string{"filled"}) {
		t.Errorf("the node is marked with %q", homes.Marked(n))
	}
}

func TestData_AMountIsNeitherDroppedNorRenamed(t *testing.T) {
	for data, m := range map[string]mount.Mount{
		"pg":               named("pg"),
		"old":              named("old"),
		"pg{{.Task.Slot}}": named("pg{{.Task.Slot}}"),
		"/srv/pg":          {Type: mount.TypeBind, Source: "/srv/pg"},
		"db_anon.data0.1":  {Type: mount.TypeVolume},
	} {
		w := newDataSwarm(t)
		w.do("POST /volumes/create", `{"Name":"old"}`, "")
		w.put(withMounts("db", 1, m), "")
		w.runHere("db")
		if volumes.Named(w.m.store.Snapshot(), data) != nil {
			w.settle(data, w.m.nodeID)
		}
		label := labelspec.Anywhere + "=" + data
		w.put(withMounts("db", 1, named("renamed")), label)
		if m.Source != "" {
			w.put(withMounts("db", 1), label)
		}
		w.put(withMounts("db", 1, m, named("added")), "")
		w.put(withServiceLabels(withMounts("db", 1, named("renamed")), label), "")
	}
}

func TestData_ReplicasMayDropTheirVolumes(t *testing.T) {
	w := newDataSwarm(t)
	w.put(withMounts("web", 2, named("cache")), "")
	w.runHere("web")
	w.put(withMounts("web", 2), "")
}

func TestData_ASingleWriterStaysSingle(t *testing.T) {
	nfs := &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: map[string]string{"type": "nfs", "o": "addr=127.0.0.1", "device": ":/pg"}}}
	for data, m := range map[string]mount.Mount{
		"pg":      named("pg"),
		"old":     named("old"),
		"share":   {Type: mount.TypeVolume, Source: "share", VolumeOptions: nfs},
		"/srv/pg": {Type: mount.TypeBind, Source: "/srv/pg"},
		"/data0":  {Type: mount.TypeVolume},
	} {
		w := newDataSwarm(t)
		w.do("POST /volumes/create", `{"Name":"old"}`, "")
		db := func(replicas uint64) swarm.ServiceSpec {
			spec := withMounts("db", replicas, m)
			spec.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
			return spec
		}
		w.create(db(1))
		warnsOf(t, w.update(db(1)), "is updated stop-first")
		w.runHere("db")
		for v := range w.m.store.Snapshot().Volumes.All() {
			w.settle(v.Name, w.m.nodeID)
		}
		label := labelspec.Shared + "=" + data
		if m.Source == "" {
			label = labelspec.Anywhere + "=" + data
		}
		w.put(db(2), label)
		w.put(db(0), "")
		w.put(db(2), label)
		w.put(withServiceLabels(db(1), label), "")
		if name := homes.StopsFirst(w.m.store.Snapshot(), w.stored("db")); name != "" {
			t.Errorf("with the label, %s still forces stop-first", name)
		}
		w.put(withServiceLabels(db(2), label), "")
	}
}

func TestData_AServiceThatHadReplicasGetsThemBack(t *testing.T) {
	w := newDataSwarm(t)
	w.put(withMounts("web", 3, named("cache")), "")
	w.runHere("web")
	for _, replicas := range []uint64{1, 3, 0, 2} {
		w.put(withMounts("web", replicas, named("cache")), "")
	}
}

func TestData_AConstraintMayNotExcludeLocalData(t *testing.T) {
	w := newDataSwarm(t)
	w.do("POST /volumes/create", `{"Name":"old"}`, "")
	db := withMounts("db", 1, named("old"))
	w.put(db, "")
	w.runHere("db")
	db.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==wrk1"}}
	w.put(db, "skep volume adopt old --node node1")
	db.TaskTemplate.Placement.Constraints = []string{"node.labels.disk!=slow"}
	w.put(db, "")

	// The node changes, and the service can still be edited.
	w.m.store.Write(t, func(tx *store.Tx) {
		n, _ := tx.Base().Nodes.Get(w.m.nodeID)
		n = object.Copy(n)
		n.Spec.Labels = pairsOf([]string{"disk=slow"})
		tx.Update(n)
	})
	w.put(withServiceLabels(db, "team=a"), "")
}

func TestData_AConstraintMayJoinDataThatIsSplit(t *testing.T) {
	w := newDataSwarm(t)
	w.do("POST /volumes/create", `{"Name":"old"}`, "")
	db := withMounts("db", 1, named("old"))
	w.put(db, "")
	w.runHere("db")
	w.put(withImage(withMounts("web", 1, named("old")), "other"), "")
	web := w.stored("web")
	w.m.store.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Task{ID: "t", ServiceID: web.ID, SpecVersion: web.SpecVersion, Slot: 1, NodeID: "wrk1id", RunningSince: 1})
	})
	db.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==wrk1"}}
	w.put(db, "")
}

func TestData_TheServicesOfAStackShareAVolume(t *testing.T) {
	w := newDataSwarm(t)
	inStack := func(name string, replicas uint64) swarm.ServiceSpec {
		m := named("s_files")
		m.VolumeOptions = &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: "s"}}
		return withServiceLabels(withMounts(name, replicas, m), api.StackLabel+"=s")
	}
	w.put(inStack("s_web", 1), "")
	w.put(inStack("s_worker", 3), "")
	w.wantOptions("s_files", "shared=true")
	w.settle("s_files", w.m.nodeID)
	w.put(inStack("s_web", 2), labelspec.Shared+"=s_files")
	w.put(withMounts("stranger", 1, named("s_files")), labelspec.Shared+"=s_files")

	pinned := func(name, node string) swarm.ServiceSpec {
		spec := inStack(name, 1)
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==" + node}}
		return spec
	}
	w.put(pinned("s_here", "node1"), "")
	w.put(pinned("s_there", "wrk1"), labelspec.Local+"=true")
	spread := inStack("s_spread", 2)
	spread.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1}
	w.put(spread, labelspec.Local+"=true")
	spread.Name = "s_worker"
	w.put(spread, labelspec.Local+"=true")

	// The order of creation does not matter while no task has a node.
	w = newDataSwarm(t)
	w.put(inStack("s_worker", 3), "")
	w.put(inStack("s_web", 1), "")
	w.wantOptions("s_files", "shared=true")
}

func TestData_DockersClientCannotAddTheSameProgramUnderAnotherName(t *testing.T) {
	w := newDataSwarm(t)
	inStack := func(name string, args ...string) swarm.ServiceSpec {
		m := named("s_pg")
		m.VolumeOptions = &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: "s"}}
		spec := withServiceLabels(withMounts(name, 1, m), api.StackLabel+"=s")
		spec.TaskTemplate.ContainerSpec.Args = args
		return spec
	}
	w.put(inStack("s_db"), "")
	w.put(inStack("s_twin"), "") // it comes with the same deploy
	db := w.stored("s_db")
	w.m.store.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Task{ID: "t", ServiceID: db.ID, SpecVersion: db.SpecVersion, Slot: 1, NodeID: w.m.nodeID, RunningSince: 1})
	})
	w.put(inStack("s_postgres"), "--prune")
	w.put(inStack("s_worker", "work"), "")
	w.put(withImage(inStack("s_newer"), db.Spec.TaskTemplate.ContainerSpec.Image+":2"), "--prune")
}

func TestData_ARenamedDatabaseIsRecognisedWithOtherVariables(t *testing.T) {
	for image, refusal := range map[string]string{"db": "--prune", "app": ""} {
		w := newDataSwarm(t)
		inStack := func(name, variable string) swarm.ServiceSpec {
			m := named("s_pg")
			m.VolumeOptions = &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: "s"}}
			spec := withImage(withServiceLabels(withMounts(name, 1, m), api.StackLabel+"=s"), image)
			spec.TaskTemplate.ContainerSpec.Env = []string{variable}
			return spec
		}
		w.put(inStack("s_old", "ROLE=web"), "")
		old := w.stored("s_old")
		w.m.store.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Task{ID: "t", ServiceID: old.ID, SpecVersion: old.SpecVersion, Slot: 1, NodeID: w.m.nodeID, RunningSince: 1})
		})
		w.put(inStack("s_new", "ROLE=worker"), refusal)
	}
}

func TestData_ARollbackKeepsAMountThatHasData(t *testing.T) {
	for state, refusal := range map[swarm.UpdateState]string{swarm.UpdateStateCompleted: "previous spec does not mount", swarm.UpdateStatePaused: ""} {
		w := newDataSwarm(t)
		w.put(withMounts("db", 1), "")
		w.put(withMounts("db", 1, named("pg")), "")
		w.settle("pg", w.m.nodeID)
		db := object.Copy(w.stored("db"))
		db.UpdateStatus = &swarm.UpdateStatus{State: state}
		w.m.store.Write(t, func(tx *store.Tx) { tx.Update(db) })
		w.do(fmt.Sprintf("POST /services/%s/update?rollback=previous&version=%d", db.ID, w.stored("db").Version.Index), db.Spec, refusal)
	}
}

func TestData_ARenamedServiceOfAStackGetsNoSecondWriter(t *testing.T) {
	w := newDataSwarm(t)
	m := swarmMount("s_pg")
	m.VolumeOptions.Labels = map[string]string{api.StackLabel: "s"}
	w.put(withServiceLabels(withMounts("s_db", 1, m), api.StackLabel+"=s"), "")
	const file = "services: {postgres: {image: base, volumes: ['pg:/data0']}}\nvolumes: {pg: {driver: skep}}"
	w.do("POST /skep/stacks/s/plan", api.StackRequest{Compose: file}, "add --prune")
	w.do("POST /skep/stacks/s/plan", api.StackRequest{Compose: file, Prune: true}, "")
}
