package engine_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine"
	"skep/exec/dockerpath"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// volumeSwarm is a manager, node1, with a worker, wrk1. Backup targets have the backups in the
// field, unless their password is "wrong".
type volumeSwarm struct {
	*node
	t       *testing.T
	m       *membership
	backups []object.Backup
	// backupsOf takes the place of backups for the volumes that it names.
	backupsOf map[string][]object.Backup
}

func newVolumeSwarm(t *testing.T, more ...func(*engine.Config)) *volumeSwarm {
	t.Helper()
	w := &volumeSwarm{t: t, m: initialised(t).membership}
	w.node = newNodeWith(t, func(c *engine.Config) {
		c.Swarm = w.m
		c.Images = &catalogue{}
		c.DockerPaths = dockerpath.Node{Root: t.TempDir(), Volumes: t.TempDir(), HasVolume: func(string) bool { return false }}
		c.VolumeBackups = func(_ context.Context, _ string, target []byte, volume string, _ bool) ([]object.Backup, error) {
			if strings.Contains(string(target), "wrong") {
				return nil, errors.New("wrong password")
			}
			if list, ok := w.backupsOf[volume]; ok {
				return list, nil
			}
			return w.backups, nil
		}
		for _, change := range more {
			change(c)
		}
	})
	w.m.store.Write(t, func(tx *store.Tx) {
		n := object.Copy(slices.Collect(tx.Base().Nodes.All())[0])
		n.Description.Engine.Labels = object.WithFormat(nil)
		tx.Update(n)
		n = object.Copy(n)
		n.ID, n.Description.Hostname, n.Spec.Role, n.ManagerStatus = "wrk1id", "wrk1", swarm.NodeRoleWorker, nil
		tx.Create(n)
	})
	return w
}

// do makes a request that must succeed, or else be refused with a text that has refusal in it.
func (w *volumeSwarm) do(request string, body any, refusal string) string {
	w.t.Helper()
	text, ok := body.(string)
	if !ok {
		b, err := json.Marshal(body)
		if err != nil {
			w.t.Fatal(err)
		}
		text = string(b)
	}
	before := w.m.store.Snapshot().Index
	status, answer := w.call(w.t, request, text)
	switch {
	case refusal == "" && status >= http.StatusMultipleChoices, refusal != "" && (status < http.StatusBadRequest || !strings.Contains(answer, refusal)):
		w.t.Fatalf("%s: %d %s; want the refusal %q", request, status, answer, refusal)
	case refusal != "" && w.m.store.Snapshot().Index != before:
		w.t.Fatalf("%s was refused, and changed the state", request)
	}
	return answer
}

// put creates or updates a service.
func (w *volumeSwarm) put(spec swarm.ServiceSpec, refusal string) {
	w.t.Helper()
	request := "POST /services/create"
	if o, err := w.m.store.Snapshot().Services.Find(spec.Name); err == nil {
		request = fmt.Sprintf("POST /services/%s/update?version=%d", o.ID, o.Version.Index)
	}
	w.do(request, spec, refusal)
}

func (w *volumeSwarm) record(name string) *object.Volume {
	w.t.Helper()
	v := volumes.Named(w.m.store.Snapshot(), name)
	if v == nil {
		w.t.Fatalf("there is no record of %s", name)
	}
	return v
}

// set changes a record as the leader would.
func (w *volumeSwarm) set(name string, change func(*object.Volume)) {
	w.t.Helper()
	v := object.Copy(w.record(name))
	change(v)
	w.m.store.Write(w.t, func(tx *store.Tx) { tx.Update(v) })
}

func (w *volumeSwarm) settle(name, node string) {
	w.t.Helper()
	w.set(name, func(v *object.Volume) { v.Home, v.Epoch, v.Origin = node, 1, "" })
}

func (w *volumeSwarm) loseWorker() {
	w.m.store.Write(w.t, func(tx *store.Tx) {
		n, _ := tx.Base().Nodes.Get("wrk1id")
		n = object.Copy(n)
		n.Status.State = swarm.NodeStateDown
		tx.Update(n)
	})
}

func (w *volumeSwarm) target(name, password, refusal string) {
	w.t.Helper()
	data := "RESTIC_REPOSITORY=s3:http://127.0.0.1:1/bucket\nAWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\nRESTIC_PASSWORD=" + password + "\n"
	w.do("POST /secrets/create", swarm.SecretSpec{Annotations: swarm.Annotations{Name: name}, Data: []byte(data)}, refusal)
}

func (w *volumeSwarm) wantOptions(name string, pairs ...string) {
	w.t.Helper()
	if got := w.record(name).Options; !maps.Equal(got, pairsOf(pairs)) {
		w.t.Fatalf("volume %s has the options %v, want %v", name, got, pairs)
	}
}

func pairsOf(pairs []string) map[string]string {
	options := map[string]string{}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		options[key] = value
	}
	return options
}

func swarmMount(name string, options ...string) mount.Mount {
	driver := &mount.Driver{Name: object.VolumeDriver, Options: pairsOf(options)}
	return mount.Mount{Type: mount.TypeVolume, Source: name, VolumeOptions: &mount.VolumeOptions{DriverConfig: driver}}
}

func readOnly(m mount.Mount) mount.Mount {
	m.ReadOnly = true
	return m
}

func withMounts(name string, replicas uint64, mounts ...mount.Mount) swarm.ServiceSpec {
	for i := range mounts {
		mounts[i].Target = fmt.Sprint("/data", i)
	}
	return swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: name},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "base", Mounts: mounts}},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}},
	}
}

func TestVolumes_ServicesAreRefusedBeforeAnythingChanges(t *testing.T) {
	w := newVolumeSwarm(t)
	w.put(withMounts("db", 1, swarmMount("pg", "copies=2")), "")
	for _, name := range []string{"far", "near", "going"} {
		w.do("POST /volumes/create", volume.CreateRequest{Name: name, Driver: "skep"}, "")
	}
	w.settle("far", "wrk1id")
	w.settle("near", w.m.nodeID)
	w.set("going", func(v *object.Volume) { v.Removing = true })
	w.do("POST /volumes/create", `{"Name":"old"}`, "")
	with := func(change func(*swarm.ServiceSpec)) swarm.ServiceSpec {
		spec := withMounts("new", 1, swarmMount("data"))
		change(&spec)
		return spec
	}
	job := swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: new(uint64(2)), TotalCompletions: new(uint64(4))}}
	for refusal, spec := range map[string]swarm.ServiceSpec{
		"supports only backup":          withMounts("new", 1, swarmMount("data", "copys=2")),
		"so it must have a name":        withMounts("new", 1, swarmMount("")),
		"is not a valid name":           withMounts("new", 1, swarmMount("a/../b")),
		"may use only":                  withMounts("new", 1, swarmMount("d-{{.Node.Hostname}}")),
		"at most 1000":                  withMounts("new", 1001, swarmMount("d-{{.Task.Slot}}")),
		"3 tasks of service new":        withMounts("new", 3, swarmMount("data")),
		"slots 1 and 2":                 withMounts("new", 2, swarmMount("dd{{len .Task.Slot}}")),
		"services db and new":           withMounts("new", 1, mount.Mount{Type: mount.TypeVolume, Source: "pg"}),
		"with different options":        withMounts("new", 1, readOnly(swarmMount("pg", "copies=3"))),
		"is being removed":              withMounts("new", 1, swarmMount("going")),
		"volume move near wrk1":         withMounts("new", 1, swarmMount("far"), swarmMount("near")),
		"volume adopt old --node node1": withMounts("new", 1, swarmMount("old")),
		"secret offsite, which should describe the backup target, does not exist": withMounts("new", 1, swarmMount("data", "backup=offsite")),
		"the global service":             with(func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }),
		"2 tasks of service new":         with(func(s *swarm.ServiceSpec) { s.Mode = job }),
		"2 tasks of service db would wr": withMounts("db", 2, swarmMount("pg", "copies=2")),
	} {
		w.put(spec, refusal)
	}
	w.put(withMounts("readers", 3, readOnly(swarmMount("pg"))), "")
	w.put(withMounts("sharers", 3, swarmMount("files", "shared=true")), "")
	w.do("POST /skep/volumes/files/update", `{"Remove":["shared"]}`, "3 tasks of service sharers")
}

func TestVolumes_OptionsFollowTheMountsThatChange(t *testing.T) {
	w := newVolumeSwarm(t)
	w.put(withMounts("aa", 1, swarmMount("pg", "copies=2")), "")
	w.put(withMounts("bb", 1, readOnly(swarmMount("pg", "copies=2"))), "")
	w.put(withMounts("aa", 1, swarmMount("pg", "copies=3")), "")
	w.put(withMounts("bb", 2, readOnly(swarmMount("pg", "copies=2"))), "")
	w.wantOptions("pg", "copies=3")
	w.put(withMounts("bb", 2, readOnly(swarmMount("pg", "copies=3"))), "")
	w.do("POST /skep/volumes/pg/update", `{"Set":{"every":"1m"}}`, "")
	w.put(withMounts("aa", 0, swarmMount("pg", "copies=3")), "")
	w.wantOptions("pg", "copies=3", "every=1m")

	shard := func(replicas uint64, option string) {
		w.put(withMounts("cc", replicas, swarmMount("s-{{.Task.Slot}}", option)), "")
	}
	shard(3, "copies=2")
	shard(1, "copies=2")
	shard(1, "copies=4")
	w.wantOptions("s-3", "copies=4")
	o, _ := w.m.store.Snapshot().Services.Find("cc")
	w.do(fmt.Sprintf("POST /services/cc/update?version=%d&rollback=previous", o.Version.Index), o.Spec, "")
	w.wantOptions("s-1", "copies=2")
}

func TestVolumes_OfTwoWritersAtOnceOneIsRefused(t *testing.T) {
	w := newVolumeSwarm(t)
	w.do("POST /volumes/create", `{"Name":"pg","Driver":"skep"}`, "")
	w.m.meanwhile = func(tx *store.Tx) {
		edits, err := volumes.Declare(tx.Base(), nil, store.CreateService(tx, withMounts("first", 1, swarmMount("pg")), nil), nil, nil)
		if err != nil {
			t.Error(err)
		}
		volumes.Write(tx, edits)
	}
	body, _ := json.Marshal(withMounts("second", 1, swarmMount("pg")))
	if status, text := w.call(t, "POST /services/create", string(body)); status != http.StatusConflict || !strings.Contains(text, "first and second") {
		t.Errorf("%d %s", status, text)
	}
}

func TestVolumes_DockersRoutesShowAndGuardRecords(t *testing.T) {
	w := newVolumeSwarm(t)
	w.role = admin.Operator
	w.do("POST /volumes/create", `{"Name":"plain"}`, "")
	w.do("POST /volumes/create", `{"Name":"pg","Driver":"skep","DriverOpts":{"copies":"2"}}`, "")
	w.settle("pg", "wrk1id")
	w.put(withMounts("db", 1, swarmMount("pg", "copies=2")), "")
	w.do("DELETE /volumes/pg?force=1", "", "in use by service db")
	w.do("POST /containers/create", `{"Image":"base","HostConfig":{"Binds":["pg:/d"]}}`, "is on wrk1")
	w.do("POST /volumes/create", `{"Name":"pg","Driver":"local"}`, "is a swarm volume")
	w.loseWorker()
	w.do("DELETE /nodes/wrk1", "", "these volumes: pg")
	w.m.leaderless = true
	if list := w.do("GET /volumes", "", ""); !strings.Contains(list, `"plain"`) || !strings.Contains(list, `"home down"`) {
		t.Errorf("without a leader: %s", list)
	}
	if list := w.do(`GET /volumes?filters={"driver":["skep"]}`, "", ""); strings.Contains(list, `"plain"`) {
		t.Errorf("filtered: %s", list)
	}
	w.do("DELETE /volumes/plain", "", "")
	w.m.leaderless = false
	w.do("DELETE /services/db", "", "")
	w.do(`POST /volumes/prune?filters={"all":["true"]}`, "", "")

	// A local volume of the same name is removed first.
	w.volumes.all = append(w.volumes.all, volume.Volume{Name: "pg", Driver: "local"})
	w.do("DELETE /volumes/pg", "", "")
	if w.record("pg").Removing {
		t.Fatal("the swarm's volume is being removed")
	}
	changed, done := w.m.store.Since(w.m.store.Snapshot().Index).Changed, make(chan struct{})
	go func() {
		defer close(done)
		<-changed
		w.m.store.Write(t, func(tx *store.Tx) { tx.Delete(volumes.Named(tx.Base(), "pg")) })
	}()
	w.do("DELETE /volumes/pg", "", "")
	<-done
}

func TestVolumes_TargetsAreTriedAndForAdmins(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.target("typo", "wrong", "")
	w.do("POST /secrets/create", `{"Name":"other","Data":"eA=="}`, "")
	w.put(withMounts("db", 1, swarmMount("pg", "backup=typo")), "wrong password")
	w.put(withMounts("db", 1, swarmMount("pg", "backup=other")), "is not a valid backup target")
	w.role = admin.Operator
	w.put(withMounts("db", 1, swarmMount("pg", "backup=offsite")), "access denied")
	w.do("GET /skep/volumes/pg/backups?from=offsite", "", "access denied")
	w.role = admin.Admin
	w.put(withMounts("db", 1, swarmMount("pg-{{.Task.Slot}}", "backup=offsite", "dump=pg_dumpall")), "")
	w.role = admin.Operator
	w.put(withMounts("db", 2, swarmMount("pg-{{.Task.Slot}}", "backup=offsite", "dump=pg_dumpall")), "")
	w.put(withMounts("web", 1, swarmMount("files", "backup=offsite")), "")
	w.do("POST /skep/volumes/files/update", `{"Set":{"dump":"id"}}`, "access denied")
	w.do("DELETE /secrets/offsite", "", "access denied")
	spec := withMounts("reader", 1)
	secret := volumes.SecretNamed(w.m.store.Snapshot(), "offsite")
	spec.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{
		{SecretID: secret.ID, SecretName: "other", File: &swarm.SecretReferenceFileTarget{Name: "x", UID: "0", GID: "0"}},
	}
	w.put(spec, "which is or was a backup target")
	w.role = admin.Admin
	w.do("DELETE /secrets/offsite", "", "")
	w.role = admin.Operator
	w.target("offsite", "mine", "access denied")
	w.role = admin.Admin
	w.target("offsite", "new", "")
	w.set("files", func(v *object.Volume) { v.Backup.Since = 1 })
	w.do("POST /skep/volumes/files/update", `{"Set":{"schedule":"0 4 * * *"}}`, "")
	if v := w.record("files"); v.Backup.Since != 0 || v.Target != "offsite" {
		t.Errorf("after a new schedule: %+v", v)
	}
}

func TestVolumeDefaults_TryTheirTargetAndKeepItsSecret(t *testing.T) {
	const set = "POST /skep/volume-defaults"
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.target("typo", "wrong", "")
	w.do(set, `{"Set":{"backup":"typo"}}`, "cannot use the backup target typo")
	w.do(set, `{"Set":{"keep":"3"}}`, "needs the option backup")
	w.do(set, `{"Remove":["backup"]}`, "no default")
	w.put(withMounts("db", 1, swarmMount("pg", "keep=3")), "needs the option backup")

	w.do(set, `{"Set":{"backup":"offsite","failover":"auto"}}`, "")
	w.put(withMounts("db", 1, swarmMount("pg", "keep=3", "copies=1")), "")
	w.wantOptions("pg", "keep=3", "copies=1")
	w.put(withMounts("shards", 2, swarmMount("pg-{{.Task.Slot}}", "keep=3")), "needs the option backup")
	w.do("DELETE /secrets/offsite", "", "is the default backup target")

	// The service can still be edited when the default that it relied on is gone.
	w.do(set, `{"Remove":["backup"]}`, "")
	w.put(withMounts("db", 0, swarmMount("pg", "keep=3", "copies=1")), "")
	w.do("DELETE /secrets/offsite", "", "")
}

func TestVolumes_StackPlanKnowsItsEarlierSteps(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("shop_offsite", "right", "")
	plan := func(second, refusal string) string {
		file := "services:\n  db: {image: base, volumes: ['pg:/d']}\n  web: {image: base, volumes: ['" + second + "']}\n" +
			"volumes:\n  pg: {driver: skep, driver_opts: {copies: 2, backup: offsite}}\n"
		return w.do("POST /skep/stacks/shop/plan", api.StackRequest{Compose: file}, refusal)
	}
	plan("pg:/d", "") // the services of a stack share it
	if steps := plan("pg:/d:ro", ""); !strings.Contains(steps, `"DriverConfig":{"Name":"skep","Options":{"backup":"offsite","copies":"2"}}`) {
		t.Errorf("the driver is not in %s", steps)
	}
}

func TestVolumes_AdoptMovePromote(t *testing.T) {
	w := newVolumeSwarm(t)
	w.do("POST /skep/volumes/pg/adopt", `{"Node":"node1"}`, "has no local volume pg")
	w.volumes.all = append(w.volumes.all, volume.Volume{Name: "pg", Driver: "local"})
	w.put(withMounts("db", 2, mount.Mount{Type: mount.TypeVolume, Source: "pg"}), "")
	w.do("POST /skep/volumes/pg/adopt", `{"Node":"node1"}`, "2 tasks of service db")
	w.do("POST /skep/volumes/pg/adopt", `{"Node":"node1","Options":{"shared":"true"}}`, "")
	if v := w.record("pg"); v.Home != w.m.nodeID || v.Origin != object.OriginLocal {
		t.Fatalf("adopted: %+v", v)
	}
	w.settle("pg", w.m.nodeID)
	w.do("POST /skep/volumes/pg/adopt", `{"Node":"node1"}`, "already")
	w.do("POST /skep/volumes/pg/move", `{"Node":"wrk1","Rate":"fast"}`, "rate")
	w.do("POST /skep/volumes/pg/move", `{"Node":"wrk1","Rate":"2MB"}`, "")
	if m := w.record("pg").Move; m == nil || m.To != "wrk1id" || m.Rate != 2e6 {
		t.Fatalf("move: %+v", m)
	}
	w.do("POST /skep/volumes/pg/cancel", "", "")

	w.settle("pg", "wrk1id")
	copied := func(age time.Duration) {
		w.set("pg", func(v *object.Volume) {
			v.Copies = []object.VolumeCopy{{Node: w.m.nodeID, Epoch: 1, Taken: time.Now().Add(-age).UnixNano()}}
		})
	}
	copied(time.Minute)
	w.do("GET /skep/volumes/pg/promotions", "", "which is up")
	w.loseWorker()
	shown := w.do("GET /skep/volumes/pg/promotions", "", "")
	copied(time.Hour)
	w.do("POST /skep/volumes/pg/promote", shown, "has changed since it was shown")
	copied(time.Second)
	w.do("POST /skep/volumes/pg/promote", shown, "")
	if v := w.record("pg"); v.Home != w.m.nodeID || v.Origin != object.OriginCopy {
		t.Fatalf("promoted: %+v", v)
	}
}

func TestVolumes_RestoreResolvesBackupAndNode(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.do("POST /skep/volumes/pg/restore", `{}`, "--from")
	w.do("POST /skep/volumes/pg/restore", `{"From":"offsite"}`, "has no backup of volume pg")
	w.backups = []object.Backup{{ID: "aa11", Taken: 1, Dump: true}, {ID: "aa22", Taken: 2}}
	w.do("POST /skep/volumes/pg/restore", `{"From":"offsite","Snapshot":"aa"}`, "2 backups")
	w.do("POST /skep/volumes/pg/restore", `{"From":"offsite","Snapshot":"aa1"}`, "--as NEWNAME")
	w.do("POST /skep/volumes/pg/restore", `{"From":"offsite","DryRun":true}`, "")
	w.do("POST /skep/volumes/pg/restore", `{"From":"offsite","Snapshot":"aa1","As":"dump","Node":"wrk1"}`, "")
	if m := w.record("dump").Move; m.To != "wrk1id" || *m.Restore != (object.VolumeRestore{Target: "offsite", Volume: "pg", Snapshot: "aa11"}) {
		t.Fatalf("restore: %+v", m)
	}
	w.put(withMounts("db", 1, swarmMount("pg", "backup=offsite"), swarmMount("wal")), "")
	w.do("POST /skep/volumes/pg/backup", "", "no data yet")
	w.settle("pg", "lost")
	w.settle("wal", "wrk1id")
	w.do("POST /skep/volumes/pg/restore", `{"Node":"node1"}`, "restore it there")
	w.do("POST /skep/volumes/pg/restore", `{}`, "")
	if m := w.record("pg").Move; m.To != "wrk1id" || m.Restore.Snapshot != "aa22" {
		t.Fatalf("restore: %+v", m)
	}
}

func TestVolumes_KeepOptionsThatNoMountNamed(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	change := func(query string, options ...string) string {
		o, _ := w.m.store.Snapshot().Services.Find("db")
		return w.do(fmt.Sprintf("POST /services/db/update?version=%d%s", o.Version.Index, query), withMounts("db", 1, swarmMount("pg", options...)), "")
	}
	w.put(withMounts("db", 1, swarmMount("pg", "max_pause=10s", "copies=2")), "")
	w.do("POST /skep/volumes/pg/update", `{"Set":{"backup":"offsite","copies":"3","every":"1m"}}`, "")
	if reply := change("", "max_pause=20s", "copies=2") + change("&rollback=previous"); strings.Contains(reply, "volume pg") {
		t.Errorf("nothing has ended, and the replies are %s", reply)
	}
	w.put(withMounts("reader", 1, readOnly(swarmMount("pg", "max_pause=10s", "copies=2"))), "")
	w.do("DELETE /services/reader", "", "")
	w.wantOptions("pg", "max_pause=10s", "backup=offsite", "copies=3", "every=1m")

	if reply := change(""); !strings.Contains(reply, "copies goes from 3 to 2") {
		t.Errorf("the copies end, and the reply is %s", reply)
	}
	w.wantOptions("pg", "backup=offsite", "every=1m")
	change("", "backup=offsite")
	w.do("POST /skep/volumes/pg/update", `{"Set":{"keep":"3"}}`, "")
	if reply := change("&rollback=previous"); !strings.Contains(reply, "the backups of volume pg stop, and so do the backups of the swarm's state") {
		t.Errorf("the backups end, and the reply is %s", reply)
	}
	w.wantOptions("pg", "every=1m")
}

func TestVolumes_AreSharedByTheServicesOfOneFile(t *testing.T) {
	w := newVolumeSwarm(t)
	service := func(name, partners string) swarm.ServiceSpec {
		spec := withMounts(name, 1, mount.Mount{Type: mount.TypeVolume, Source: "pg"})
		spec.Labels = map[string]string{volumes.StackLabel: "shop"}
		if partners != "" {
			spec.Labels[labelspec.SharedWith] = `{"pg":` + partners + "}"
		}
		spec.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
		return spec
	}
	// A stored stack may have such a volume: it is shared, and lists no partners.
	w.do("POST /volumes/create", volume.CreateRequest{Name: "pg", Driver: "skep", DriverOpts: pairsOf([]string{"shared=true"}), Labels: service("db", "").Labels}, "")
	if reply := w.do("POST /services/create", service("db", ""), ""); !strings.Contains(reply, "is updated stop-first") {
		t.Errorf("the reply is %s", reply)
	}
	w.put(service("renamed", "[]"), "no Compose file mounts it in both")
	w.put(service("db", "[]"), "")
	w.wantOptions("pg")
	w.put(service("jobs", `["db"]`), "")
	w.wantOptions("pg", "shared=true")
	w.put(service("stranger", ""), "no Compose file mounts it in both")
	w.put(service("renamed", `["jobs"]`), "services db and renamed would both write")
	w.put(service("db", "wrong"), "is not of the form")

	w.do("POST /skep/volumes/pg/update", `{"Set":{"shared":"true"}}`, "")
	w.do("DELETE /services/jobs", "", "")
	w.put(service("db", "[]"), "")
	if reply := w.do("POST /services/create", service("stranger", ""), ""); strings.Contains(reply, "stop-first") {
		t.Errorf("the user's word does not count: %s", reply)
	}
}

// The second writer makes the volume shared. The plan must know that when it comes to a service that only reads.
func TestVolumes_StackPlanAdmitsAReaderAfterTwoWriters(t *testing.T) {
	writer := func(name, partners string) string {
		return fmt.Sprintf(`  %s: {image: base, volumes: ['files:/f'], deploy: {labels: {%s: '{"shop_files": %s}'}}}`+"\n", name, labelspec.SharedWith, partners)
	}
	const reader = "  worker: {image: base, volumes: ['files:/f:ro']}\n"
	partners := writer("api", `["shop_jobs"]`) + writer("jobs", `["shop_api"]`)
	for name, tt := range map[string]struct {
		services, volume string
		exists           bool
		refusal          string
	}{
		"the client has created the volume": {services: partners, volume: "{}", exists: true},
		"the first service creates it":      {services: partners, volume: "{driver: skep}"},
		"the writers are no partners":       {services: writer("api", "[]") + writer("jobs", "[]"), volume: "{}", exists: true, refusal: "would both write"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVolumeSwarm(t)
			if tt.exists {
				w.do("POST /volumes/create", volume.CreateRequest{Name: "shop_files", Driver: "skep"}, "")
			}
			file := "services:\n" + tt.services + reader + "volumes:\n  files: " + tt.volume + "\n"
			w.do("POST /skep/stacks/shop/plan", api.StackRequest{Compose: file, Translated: true}, tt.refusal)
		})
	}
}

func TestVolumes_StackPlanWarnsWhenCopiesOfASharedVolumeEnd(t *testing.T) {
	w := newVolumeSwarm(t)
	for name, m := range map[string]mount.Mount{"shop_db": swarmMount("shop_pg", "copies=3"), "shop_web": readOnly(swarmMount("shop_pg", "copies=3"))} {
		spec := withMounts(name, 1, m)
		spec.Labels = map[string]string{volumes.StackLabel: "shop"}
		w.put(spec, "")
	}
	const file = "services:\n  db: {image: base, volumes: ['pg:/data0']}\n  web: {image: base, volumes: ['pg:/data0:ro']}\nvolumes:\n  pg: {driver: skep}\n"
	if plan := w.do("POST /skep/stacks/shop/plan", api.StackRequest{Compose: file}, ""); !strings.Contains(plan, "volume shop_pg loses standby copies") {
		t.Errorf("the plan is %s", plan)
	}
}

func TestVolumes_OfAServiceThatIsScaledToZeroStayInUse(t *testing.T) {
	w := newVolumeSwarm(t)
	perSlot := swarmMount("pg-{{.Task.Slot}}")
	w.put(withMounts("db", 2, perSlot), "")
	w.put(withMounts("db", 0, perSlot), "")
	w.do("DELETE /volumes/pg-2", "", "in use by service db.2")
	w.put(withMounts("db", 1, perSlot), "")
	w.do("DELETE /volumes/pg-2", "", "")
}

func TestSwarmBackupNow_SaysHowToEnableAnUnusedTarget(t *testing.T) {
	w := newVolumeSwarm(t)
	w.target("offsite", "right", "")
	w.do("POST /skep/backups/offsite/now", "", "'skep swarm backup enable offsite'")
}

// unlistedVolumes is a node's volumes that cannot be listed.
type unlistedVolumes struct{ volumeStore }

func (*unlistedVolumes) List(context.Context, bool) ([]volume.Volume, error) {
	return nil, errors.New("input/output error")
}

func TestVolumeHolders_AManagerThatCannotListItsVolumesIsUnheard(t *testing.T) {
	w := newVolumeSwarm(t, func(c *engine.Config) { c.Volumes = &unlistedVolumes{} })
	var holders api.VolumeHolders
	if err := json.Unmarshal([]byte(w.do("GET /skep/volume-holders?name=pg", "", "")), &holders); err != nil {
		t.Fatal(err)
	}
	if self := w.m.Info(t.Context()).NodeID; !slices.Contains(holders.Unheard, self) {
		t.Errorf("unheard: %v; want %s among them", holders.Unheard, self)
	}
}
