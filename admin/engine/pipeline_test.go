package engine_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/store"
	"skep/store/httproute"
	"skep/store/labelspec"
	"skep/store/object"
)

func (w releaseSwarm) rollBackService(name string) {
	w.t.Helper()
	o := w.service(name)
	w.do(fmt.Sprintf("POST /services/%s/update?version=%d&rollback=previous", o.ID, o.Version.Index), o.Spec, "")
}

// failUpdate does what the orchestrator does when an update fails.
func (w releaseSwarm) failUpdate(name string) error {
	tx := store.Begin(w.m.store.Snapshot())
	if err := w.api.RollBackFailedUpdate(w.t.Context(), tx, w.service(name), "failed", time.Now()); err != nil {
		return err
	}
	_, err := w.m.store.Propose(w.t.Context(), tx)
	return err
}

// effects describes what follows from the spec of a service with the volume "data".
func (w releaseSwarm) effects(name string) string {
	o, v := w.service(name), w.record("data")
	var hosts []string
	for _, r := range httproute.Routes(w.m.store.Snapshot(), o) {
		hosts = append(hosts, r.Hosts...)
	}
	return fmt.Sprintf("options %v, target %q, hosts %v, scheduled %t", v.Options, v.Target, hosts, o.Cron != nil)
}

func labelled(spec swarm.ServiceSpec, labels map[string]string, m mount.Mount) swarm.ServiceSpec {
	spec = object.Copy(spec)
	maps.Copy(spec.Labels, labels)
	m.Target = "/data"
	spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{m}
	return spec
}

func TestPipeline_EachWayToASpecHasTheSameEffects(t *testing.T) {
	site, job := idle("app", "1"), idle("app", "1")
	job.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
	route := func(host string) map[string]string {
		return map[string]string{"skep.http.host": host, "skep.http.port": "80", "skep.http.tls": "off"}
	}
	backedUp, plain := swarmMount("data", "backup=offsite", "keep=3"), swarmMount("data")
	const backups = `options map[backup:offsite keep:3], target "offsite", `
	for kind, tt := range map[string]struct {
		wanted, other swarm.ServiceSpec
		effects       string
	}{
		"site": {labelled(site, route("a.test"), backedUp), labelled(site, route("b.test"), plain), backups + "hosts [a.test], scheduled false"},
		"job":  {labelled(job, map[string]string{labelspec.Cron: "@daily"}, backedUp), labelled(job, nil, plain), backups + "hosts [], scheduled true"},
		"plain job": {
			labelled(job, nil, plain), labelled(job, map[string]string{labelspec.Cron: "@daily"}, plain), `options map[], target "", hosts [], scheduled false`,
		},
	} {
		deploy := func(w releaseSwarm, specs ...swarm.ServiceSpec) {
			for _, spec := range specs {
				w.request("releases", api.ReleaseRequest{Services: []swarm.ServiceSpec{spec}, ResolveImage: api.ResolveNever})
				w.end(object.Succeeded)
			}
		}
		for way, reach := range map[string]func(releaseSwarm){
			"create":   func(w releaseSwarm) { w.put(tt.wanted, "") },
			"update":   func(w releaseSwarm) { w.put(tt.other, ""); w.put(tt.wanted, "") },
			"rollback": func(w releaseSwarm) { w.put(tt.wanted, ""); w.put(tt.other, ""); w.rollBackService("app") },
			"automatic rollback": func(w releaseSwarm) {
				w.put(tt.wanted, "")
				w.put(tt.other, "")
				if err := w.failUpdate("app"); err != nil {
					w.t.Fatal(err)
				}
			},
			"first release":  func(w releaseSwarm) { deploy(w, tt.wanted) },
			"second release": func(w releaseSwarm) { deploy(w, tt.other, tt.wanted) },
			"stack rollback": func(w releaseSwarm) {
				deploy(w, tt.wanted, tt.other)
				w.request("rollback", api.RollbackRequest{To: 1})
			},
		} {
			t.Run(kind+"/"+way, func(t *testing.T) {
				t.Parallel()
				w := newReleaseSwarm(t)
				w.target("offsite", "a-long-password", "")
				if reach(w); w.effects("app") != tt.effects {
					t.Errorf("got  %s\nwant %s", w.effects("app"), tt.effects)
				}
			})
		}
	}
}

func TestPipeline_AnAutomaticRollbackEndangersNoData(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile func(releaseSwarm)
		refusal   string
	}{
		"another writer": {func(w releaseSwarm) { w.put(withMounts("other", 1, swarmMount("data")), "") }, "other"},
		"removed volume": {func(w releaseSwarm) { w.m.store.Write(w.t, func(tx *store.Tx) { tx.Delete(w.record("data")) }) }, "volume data has been removed"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newReleaseSwarm(t)
			w.put(withMounts("s_db", 1, swarmMount("data")), "")
			w.put(withMounts("s_db", 1), "")
			tt.meanwhile(w)
			if err := w.failUpdate("db"); err == nil || !strings.Contains(err.Error(), tt.refusal) {
				t.Errorf("got %v, want a refusal with %q", err, tt.refusal)
			}
		})
	}
}

func TestPipeline_AnAutomaticRollbackKeepsGuardedRoutesClosed(t *testing.T) {
	w := newReleaseSwarm(t)
	site := func(name, host string, more ...string) swarm.ServiceSpec {
		spec := idle(name, "1")
		maps.Copy(spec.Labels, pairsOf(append(more, "skep.http.host="+host, "skep.http.port=80")))
		return spec
	}
	w.put(site("home", "a.test"), "")
	w.put(site("login", "login.test"), "")
	w.put(site("login", "a.test", "skep.http.path=/oauth2"), "")
	w.put(site("wiki", "b.test", "skep.http.forward-auth=https://a.test/oauth2/auth"), "")
	if err := w.failUpdate("login"); err != nil {
		t.Fatal(err)
	}
	s, wiki := w.m.store.Snapshot(), w.service("wiki")
	if _, isClosed := httproute.LacksAuthorizer(s, wiki, &httproute.Routes(s, wiki)[0]); !isClosed {
		t.Error("the home page now decides who may see the wiki")
	}
}

func TestPipeline_ACheckRefusesWhatACreationRefuses(t *testing.T) {
	w := newReleaseSwarm(t)
	taken := idle("first", "1")
	maps.Copy(taken.Labels, map[string]string{"skep.http.host": "a.test", "skep.http.port": "80", labelspec.After: "s_second"})
	w.put(taken, "")
	for refusal, labels := range map[string]map[string]string{
		"skep.corn":           {"skep.corn": "@daily"},
		"a.test":              {"skep.http.host": "a.test", "skep.http.port": "80"},
		"wait for each other": {labelspec.After: "s_first"},
	} {
		spec := idle("second", "1")
		maps.Copy(spec.Labels, labels)
		w.put(spec, refusal)
		w.do("POST /skep/services/check", spec, refusal)
	}
	before := w.m.store.Snapshot().Index
	if w.do("POST /skep/services/check", idle("second", "1"), ""); w.m.store.Snapshot().Index != before {
		t.Error("a check has changed the swarm")
	}
}

func TestPipeline_TheStepsOfAReleaseAreAuditedAsItsAuthors(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("web", "1"), idle("old", "1"))
	w.end(object.Succeeded)
	web, old := w.service("web").ID, w.service("old").ID
	w.request("releases", api.ReleaseRequest{Services: []swarm.ServiceSpec{idle("web", "2")}, ResolveImage: api.ResolveNever, Prune: true})
	for ch := w.m.store.Since(0); ch.Snapshot.LastRelease("s").Step("s_old").Unsent(); ch = w.m.store.Since(0) {
		<-ch.Changed
	}
	var got []string
	err := admin.ReadAudit(w.records, openSealer{}, func(r admin.Record) error {
		if r.Transport == "release" {
			got = append(got, fmt.Sprint(r.Role, " ", r.Pattern, " ", r.Object, " ", r.Status, " ", len(r.Body)))
		}
		return nil
	})
	want := []string{
		"admin POST /services/create " + web + " 201 64", "admin POST /services/create " + old + " 201 64",
		"admin POST /services/{id}/update " + web + " 200 64", "admin DELETE /services/{id} " + old + " 200 0",
	}
	if err != nil || !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestPipeline_AnAutomaticRollbackEndsNoProtection(t *testing.T) {
	for name, tt := range map[string]struct{ previous, byHand, failed, want string }{
		"backups set by hand":  {"", "backup=t2 keep=3", "backup=t2", "backup=t2 keep=3"},
		"copies set by hand":   {"copies=2", "copies=3", "copies=3", "copies=3"},
		"failover":             {"", "", "copies=2 failover=auto", "copies=2 failover=auto"},
		"one for another":      {"backup=t1", "", "copies=2", "backup=t1 copies=2"},
		"another target":       {"backup=t1", "", "backup=t2 keep=1", "backup=t1"},
		"a target that's gone": {"backup=gone", "backup=t2", "backup=t2", "backup=t2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newReleaseSwarm(t)
			for _, target := range []string{"t1", "t2", "gone"} {
				w.target(target, "a-long-password", "")
			}
			w.put(withMounts("s_db", 1, swarmMount("data", strings.Fields(tt.previous)...)), "")
			if options := pairsOf(strings.Fields(tt.byHand)); len(options) > 0 {
				w.set("data", func(v *object.Volume) { v.Options, v.Target = options, options["backup"] })
			}
			w.put(withMounts("s_db", 1, swarmMount("data", strings.Fields(tt.failed)...)), "")
			w.do("DELETE /secrets/gone", "", "")
			if err := w.failUpdate("db"); err != nil {
				t.Fatal(err)
			}
			w.wantOptions("data", strings.Fields(tt.want)...)
			if v := w.record("data"); v.Target != v.Options["backup"] {
				t.Errorf("the target is %q", v.Target)
			}
		})
	}
}
