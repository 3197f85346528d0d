package engine_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// shopFile has a database on two volumes, a volume for each replica, and a cache without backups.
const shopFile = `
services:
  db:
    image: db
    environment: {MAIL: "${MAIL}"}
    volumes: ["pg:/pg", "wal:/wal"]
    ports: ["${PORT:-8080}:80", "127.0.0.1:5432:5432"]
    deploy: {labels: {skep.http.host: "shop.test,${HOST:-www.shop.test}", skep.http.port: "80", skep.http.tls: "off", traefik.http.routers.db.rule: "Host(x)"}}
  replica: {image: db, volumes: ["slot:/data"], deploy: {replicas: 2}}
  cache: {image: db, volumes: ["cache:/data"], depends_on: [mail]}
  mail: {image: db, deploy: {mode: replicated-job, labels: {skep.cron: "@daily"}}}
volumes:
  pg: {driver: skep, driver_opts: {backup: offsite}}
  wal: {driver: skep, driver_opts: {backup: offsite}}
  slot: {name: "{{.Service.Name}}-{{.Task.Slot}}", driver: skep, driver_opts: {backup: offsite}}
  cache: {driver: skep}
`

// copySwarm has the stack shop, all of whose volumes are on wrk1. No loop runs.
type copySwarm struct {
	*volumeSwarm
	file string
}

func newCopySwarm(t *testing.T, file string) copySwarm {
	t.Helper()
	w := copySwarm{newVolumeSwarm(t), file}
	w.target("offsite", "right", "")
	w.do("POST /networks/create", `{"Name": "common", "Driver": "overlay"}`, "")
	w.deploy("shop", api.StackRequest{Compose: file, Variables: map[string]string{"MAIL": "real"}}, "")
	w.succeed("shop")
	for v := range w.m.store.Snapshot().Volumes.All() {
		w.settle(v.Name, "wrk1id")
	}
	return w
}

func (w copySwarm) deploy(stack string, req api.StackRequest, refusal string) {
	w.t.Helper()
	req.Partly = true // there is no registry
	w.do("POST /skep/stacks/"+stack+"/deploy", req, refusal)
}

// succeed does the work of the leader for the last release of a stack.
func (w copySwarm) succeed(stack string) {
	w.t.Helper()
	for _, step := range w.m.store.Snapshot().LastRelease(stack).Steps {
		if step.Changes() {
			w.put(*step.Spec, "")
		}
	}
	w.m.store.Write(w.t, func(tx *store.Tx) {
		last := object.Copy(tx.Base().LastRelease(stack))
		last.Outcome = object.Succeeded
		tx.Update(last)
	})
}

// request returns the file with variables of the copy's own.
func (w copySwarm) request(o api.CopyOptions, variables ...string) api.StackRequest {
	return api.StackRequest{Compose: w.file, Variables: pairsOf(append([]string{"MAIL=test"}, variables...)), Copy: o}
}

// copy creates the volumes of the stack test, and returns the notes.
func (w copySwarm) copy(o api.CopyOptions, refusal string) string {
	w.t.Helper()
	o.From = "shop"
	var reply api.StackCopy
	_ = json.Unmarshal([]byte(w.do("POST /skep/stacks/test/copy", w.request(o), refusal)), &reply) // a refusal has no notes
	return strings.Join(reply.Notes, "\n")
}

// planned returns the spec that the last release of the stack test has for a service, or nil.
func (w copySwarm) planned(service string) *swarm.ServiceSpec {
	if step := w.m.store.Snapshot().LastRelease("test").Step("test_" + service); step != nil {
		return step.Spec
	}
	return nil
}

func TestStackCopy_TakesATasksLiveVolumesTogetherAndNeverStartsEmpty(t *testing.T) {
	w := newCopySwarm(t, shopFile)
	w.role = admin.Operator
	w.copy(api.CopyOptions{}, "only an admin may copy")
	w.do("POST /skep/stacks/test/plan", w.request(api.CopyOptions{From: "shop"}), "requires the admin role")
	w.role = admin.Admin
	w.do("POST /skep/stacks/test/copy", w.request(api.CopyOptions{From: "shpo"}), "shpo has no data to copy")
	w.do("POST /skep/stacks/shop/copy", w.request(api.CopyOptions{From: "shop"}), "copy of itself")
	w.deploy("test", w.request(api.CopyOptions{From: "shop"}), "a release copies no data")

	source := w.record("shop_pg").Version
	w.copy(api.CopyOptions{}, "")
	pg, wal, slot := w.record("test_pg").Move, w.record("test_wal").Move, w.record("test_replica-2").Move
	if pg.ID != wal.ID || pg.ID == slot.ID || pg.To != "wrk1id" || *slot.Restore != (object.VolumeRestore{Volume: "shop_replica-2", Live: true}) {
		t.Errorf("got the moves %+v, %+v and %+v", pg, wal, slot)
	}
	if w.record("shop_pg").Version != source {
		t.Error("the source has changed")
	}

	w.do("POST /skep/volumes/test_pg/cancel", "", "")
	if v := w.record("test_wal"); v.Move != nil || volumes.Mountable(v) {
		t.Errorf("a task could start on %+v", v)
	}
	w.do("POST /skep/volumes/test_pg/move", `{"Node": "wrk1"}`, "has not got the data of shop_pg")
	w.copy(api.CopyOptions{AsOf: "latest"}, "already has data")
	w.copy(api.CopyOptions{}, "")
	if w.record("test_pg").Move == nil || w.record("test_replica-2").Move.ID != slot.ID {
		t.Error("the repeated request has not continued the copy")
	}

	w.deploy("test", w.request(api.CopyOptions{}), "")
	w.copy(api.CopyOptions{}, "") // its client was interrupted
	w.succeed("test")
	w.copy(api.CopyOptions{}, "already has data")
	for _, service := range []string{"db", "replica", "cache"} {
		w.do("DELETE /services/test_"+service, "", "")
	}
	w.copy(api.CopyOptions{}, "skep volume rm test_cache test_pg")

	w.loseWorker()
	w.do("POST /skep/stacks/other/copy", w.request(api.CopyOptions{From: "shop"}), "--from shop@latest")
}

func TestStackCopy_TakesTheNewestGoodBackupsOfOneInstant(t *testing.T) {
	w := newCopySwarm(t, shopFile)
	w.backupsOf = map[string][]object.Backup{
		"shop_pg":        {{ID: "pg1", Taken: 10}, {ID: "pg2", Taken: 20}, {ID: "pg3", Taken: 30}, {ID: "pg4", Taken: 40}},
		"shop_wal":       {{ID: "wal1", Taken: 10}, {ID: "wal2", Taken: 20}, {ID: "wal3", Taken: 30, Flaw: object.FlawShrunk}, {ID: "wal4", Taken: 40}},
		"shop_replica-1": {{ID: "dump", Taken: 15, Dump: true}},
		"shop_replica-2": {{ID: "two", Taken: 15}},
	}
	at := func(taken int64) api.CopyOptions { return api.CopyOptions{AsOf: "then", At: time.Unix(0, taken)} }
	w.copy(at(12), "shop_replica-1 has no backup from")
	w.copy(at(35), "give the volume the option 'restore'")
	w.do("POST /skep/volumes/shop_replica-1/update", `{"Set": {"restore": "psql"}}`, "")
	if notes := w.copy(at(35), ""); !strings.Contains(notes, "test_cache starts without data: shop_cache has no backups") {
		t.Errorf("got %s", notes)
	}
	for name, want := range map[string]object.VolumeRestore{
		"test_pg":        {Target: "offsite", Volume: "shop_pg", Snapshot: "pg2"},
		"test_wal":       {Target: "offsite", Volume: "shop_wal", Snapshot: "wal2"},
		"test_replica-1": {Target: "offsite", Volume: "shop_replica-1", Snapshot: "dump", Command: "psql"},
	} {
		if got := *w.record(name).Move.Restore; got != want {
			t.Errorf("%s gets %+v, want %+v", name, got, want)
		}
	}
	if w.record("test_replica-1").Move.To == w.record("test_replica-2").Move.To {
		t.Error("both replicas are restored on one node")
	}
}

func TestStackCopy_OfARemovedStackNeedsAConfirmationAndPublishesNothing(t *testing.T) {
	w := newCopySwarm(t, shopFile)
	w.backups = []object.Backup{{ID: "last", Taken: 1}}
	w.m.store.Write(t, func(tx *store.Tx) {
		for v := range tx.Base().Volumes.All() {
			tx.Delete(v)
		}
	})
	for _, service := range []string{"db", "replica", "cache", "mail"} {
		w.do("DELETE /services/shop_"+service, "", "")
	}
	w.copy(api.CopyOptions{AsOf: "latest"}, "no services to compare")
	w.copy(api.CopyOptions{AsOf: "latest", SameVariables: true}, "")
	w.deploy("test", w.request(api.CopyOptions{SameVariables: true}), "")
	if db := w.planned("db"); w.record("test_pg").Move.Restore.Snapshot != "last" || len(db.EndpointSpec.Ports) > 0 || db.Labels["skep.http.host"] != "" {
		t.Errorf("got %+v", db)
	}
}

func TestStackCopy_NeverGetsTheSourcesHostsOrPorts(t *testing.T) {
	w := newCopySwarm(t, shopFile)
	w.copy(api.CopyOptions{}, "")
	w.deploy("test", w.request(api.CopyOptions{}), "")
	if db := w.planned("db"); len(db.EndpointSpec.Ports) > 0 || db.Labels["skep.http.port"]+db.Labels["traefik.http.routers.db.rule"] != "" || w.planned("mail") != nil {
		t.Errorf("the first release has the job, or %+v", db)
	}
	w.succeed("test")

	idle, _ := w.m.store.Snapshot().Services.Find("shop_db")
	spec := object.Copy(idle.Spec)
	spec.Mode.Replicated.Replicas = new(uint64(0))
	w.put(spec, "")
	w.deploy("test", w.request(api.CopyOptions{}, "HOST=staging.test"), "")
	if db := w.planned("db"); len(db.EndpointSpec.Ports) > 0 || db.Labels["skep.http.host"] != "staging.test" || w.planned("mail") == nil {
		t.Errorf("the second release has no job, or %+v", db)
	}
	w.deploy("test", w.request(api.CopyOptions{}, "PORT=8081"), "") // port 5432 has an address, which must go with it
	if ports := w.planned("db").EndpointSpec.Ports; len(ports) != 1 {
		t.Errorf("got the ports %v, want the copy's own", ports)
	}

	// A copy of the copy does not know shop by its own volumes.
	w.settle("test_cache", "wrk1id")
	w.set("test_cache", func(v *object.Volume) { v.Move = nil })
	if plan := w.do("POST /skep/stacks/third/plan", w.request(api.CopyOptions{From: "test"}, "MAIL=third"), ""); strings.Contains(plan, `"PublishedPort":8080`) {
		t.Errorf("got %s", plan)
	}
}

func TestStackCopy_SharesNothingThatItCouldWrite(t *testing.T) {
	const base = `{services: {db: {image: db, environment: {MAIL: "${MAIL}"}, MOUNTS}}, volumes: {pg: {driver: skep}, VOLUME}, MORE}`
	for name, tt := range map[string]struct{ service, volume, more, refusal string }{
		"a fixed name":  {service: `volumes: ["pg:/pg", "more:/x"]`, volume: `more: {name: fixed, driver: skep}`, refusal: "would write to volume fixed"},
		"that it reads": {service: `volumes: ["pg:/pg", "more:/x:ro"]`, volume: `more: {name: fixed, driver: skep}`},
		"a bind mount":  {service: `volumes: ["pg:/pg", "/srv/x:/x"]`, refusal: "would write to /srv/x"},
		"a share":       {service: `volumes: ["pg:/pg", "more:/x"]`, volume: `more: {driver_opts: {type: nfs, o: addr=127.0.0.1, device: ":/x"}}`, refusal: "would write to :/x"},
		"the host":      {service: `volumes: ["pg:/pg"], networks: [host]`, more: `networks: {host: {external: true}}`, refusal: "share the network host"},
		"a config":      {service: `volumes: ["pg:/pg"], configs: [c]`, more: `configs: {c: {name: fixed, content: text}}`, refusal: "replace config fixed"},
	} {
		t.Run(name, func(t *testing.T) {
			newCopySwarm(t, strings.NewReplacer("MOUNTS", tt.service, "VOLUME", tt.volume, "MORE", tt.more).Replace(base)).copy(api.CopyOptions{}, tt.refusal)
		})
	}
	for _, network := range []string{"{external: true, name: common}", "{name: backend}"} {
		w := newCopySwarm(t, strings.NewReplacer("MOUNTS", `volumes: ["pg:/pg"], networks: [n]`, "VOLUME", "", "MORE", "networks: {n: "+network+"}").Replace(base))
		w.copy(api.CopyOptions{}, "")
		w.deploy("test", w.request(api.CopyOptions{}), "")
		if got := w.planned("db").TaskTemplate.Networks; len(got) != 1 || !strings.HasPrefix(got[0].Target, "test_") {
			t.Errorf("%s: the copy is on %v", network, got)
		}
		w.succeed("test")
	}
}

func TestStackCopy_RefusesTheSourcesVariables(t *testing.T) {
	const file = `{services: {db: {image: db, environment: {MAIL: "${MAIL}", PASSWORD: hunter2}, volumes: ["pg:/pg"], secrets: [key]}},
		volumes: {pg: {driver: skep}}, secrets: {key: {environment: MAIL}}}`
	w := newCopySwarm(t, file)
	withFile := func(text string) api.StackRequest {
		req := w.request(api.CopyOptions{From: "shop"})
		req.Compose = strings.Replace(file, "image: db,", "image: db, env_file: a.env,", 1)
		req.Files = map[string][]byte{"a.env": []byte(text)}
		return req
	}
	w.do("POST /skep/stacks/test/copy", withFile("PASSWORD=hunter2\nNEW=1"), "a.env gives it the same PASSWORD;")
	w.do("POST /skep/stacks/test/copy", w.request(api.CopyOptions{From: "shop"}, "MAIL=real"), "secret test_key has the same data")
	w.do("POST /skep/stacks/test/copy", withFile("PASSWORD=hunter2\nMAIL=test"), "the same credentials in PASSWORD.")
	w.copy(api.CopyOptions{SameVariables: true}, "")

	// What was confirmed stays so, and a later deploy is refused for more.
	req := withFile("PASSWORD=hunter2")
	req.Copy = api.CopyOptions{SameVariables: true}
	w.deploy("test", req, "")
	w.succeed("test")
	req.Copy.SameVariables = false
	w.deploy("test", req, "")
	w.deploy("test", w.request(api.CopyOptions{}, "MAIL=real"), "--allow-same-variables")

	w = newCopySwarm(t, `{services: {db: {image: db, volumes: ["pg:/pg"]}}, volumes: {pg: {driver: skep}}}`)
	w.copy(api.CopyOptions{}, "none of its variables has another value")
	w.copy(api.CopyOptions{SameVariables: true}, "")
}

// Users copy .env, change the host name, and forget the rest.
func TestStackCopy_RefusesCredentialsButNotTheDatabasesPassword(t *testing.T) {
	const file = `{services: {
		db: {image: db, environment: {DATABASE}, volumes: ["pg:/pg"], secrets: [db]},
		web: {image: db, environment: {MAIL: "${MAIL}", WEB}, secrets: [db]}},
		volumes: {pg: {driver: skep}}, secrets: {db: {content: "hunter2\n"}}}`
	for _, database := range []string{"POSTGRES_PASSWORD: hunter2", "MYSQL_ROOT_PASSWORD_FILE: /run/secrets/db"} {
		for variable, refusal := range map[string]string{
			"STRIPE_API_KEY: sk_live":                  "the same credentials in STRIPE_API_KEY.",
			"RELAY: 'smtp://shop:letmein@mail.test'":   "the same credentials in RELAY.",
			"DB_PASSWORD: hunter2":                     "",
			"DATABASE_URL: 'postgres://a:hunter2@db/'": "",
			"KEYBOARD: us, TOKEN: '', TZ: UTC":         "",
		} {
			newCopySwarm(t, strings.NewReplacer("DATABASE}", database+"}", "WEB}", variable+"}").Replace(file)).copy(api.CopyOptions{}, refusal)
		}
	}
}

func TestStackCopy_StaysACopyWhenItsDataHasMovedToOtherVolumes(t *testing.T) {
	w := newCopySwarm(t, `{services: {db: {image: db, environment: {MAIL: "${MAIL}"}, volumes: ["pg:/pg"]}}, volumes: {pg: {driver: skep}}}`)
	w.copy(api.CopyOptions{}, "")
	w.deploy("test", w.request(api.CopyOptions{}), "")
	w.succeed("test")
	w.set("test_pg", func(v *object.Volume) { v.CloneOf = nil })
	w.deploy("test", w.request(api.CopyOptions{}, "MAIL=real"), "--allow-same-variables")

	// The flag says what it has allowed.
	plan := w.do("POST /skep/stacks/test/plan", w.request(api.CopyOptions{SameVariables: true}, "MAIL=real"), "")
	if !strings.Contains(plan, "Allowed by --allow-same-variables") {
		t.Errorf("got %s", plan)
	}
}

func TestStackCopy_RefusesTheSourcesSettingsFromAnyClient(t *testing.T) {
	w := newCopySwarm(t, `{services: {db: {image: db, environment: {MAIL: "${MAIL}", TZ: UTC}, volumes: ["pg:/pg"], networks: [n]}},
		volumes: {pg: {driver: skep}}, networks: {n: {external: true, name: common}}}`)
	w.copy(api.CopyOptions{}, "")
	w.deploy("test", w.request(api.CopyOptions{}), "")
	w.succeed("test")
	w.do("POST /skep/stacks/shop/copy", w.request(api.CopyOptions{From: "test"}), "use '--from shop test'")

	spec := object.Copy(*w.planned("db"))
	spec.TaskTemplate.ContainerSpec.Env = []string{"MAIL=other", "TZ=UTC"}
	w.put(spec, "")
	spec.TaskTemplate.ContainerSpec.Env = []string{"MAIL=real", "TZ=UTC"}
	spec.TaskTemplate.Networks[0].Target = "common"
	w.put(spec, "would get the same MAIL, network common: deploy it with 'skep stack deploy'")
}

func TestStackCopy_OfACopyIsRefusedTheFirstSourcesSettingsToo(t *testing.T) {
	w := newCopySwarm(t, `{services: {db: {image: db, environment: {MAIL: "${MAIL}"}, volumes: ["pg:/pg"]}}, volumes: {pg: {driver: skep}}}`)
	w.copy(api.CopyOptions{}, "")
	w.deploy("test", w.request(api.CopyOptions{}), "")
	w.succeed("test")
	w.settle("test_pg", "wrk1id")
	w.do("POST /skep/stacks/third/copy", w.request(api.CopyOptions{From: "test"}, "MAIL=third"), "")
	w.deploy("third", w.request(api.CopyOptions{}, "MAIL=third"), "")
	w.succeed("third")

	spec := object.Copy(*w.m.store.Snapshot().LastRelease("third").Step("third_db").Spec)
	spec.TaskTemplate.ContainerSpec.Env = []string{"MAIL=real"}
	w.put(spec, "would get the same MAIL")
}
