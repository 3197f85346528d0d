package engine_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
)

// The marks: only an admin may learn hush, and only theirs may run on the host.
const (
	hush    = "hush-4711"
	ours    = "the admin's script"
	another = "another script"
)

// roleWalk is a swarm in which an admin keeps a database with backups, and an agent on the host.
type roleWalk struct {
	*volumeSwarm
	rand *rand.Rand
	log  []string
}

func (w *roleWalk) pick(list ...string) string { return list[w.rand.IntN(len(list))] }

// try sends a request that may be refused, and fails if the answer has the secret.
func (w *roleWalk) try(request string, body any) {
	w.t.Helper()
	text, _ := json.Marshal(body)
	if body == nil {
		text = nil
	}
	status, answer := w.call(w.t, request, string(text))
	w.log = append(w.log, fmt.Sprintf("%s: %s %s: %d", w.role, request, text, status))
	if w.role < admin.Admin && strings.Contains(answer, hush) {
		w.t.Fatalf("the last answer has the secret:\n%s", strings.Join(w.log, "\n"))
	}
}

// spec returns a service that mounts the objects which have these names now, and the host if asked.
func (w *roleWalk) spec(name, secret, config string, host bool) swarm.ServiceSpec {
	s, c := w.m.store.Snapshot(), &swarm.ContainerSpec{Image: "app"}
	if o, err := s.Secrets.Find(secret); err == nil {
		c.Secrets = []*swarm.SecretReference{{SecretID: o.ID, SecretName: o.Spec.Name, File: &swarm.SecretReferenceFileTarget{Name: "s", UID: "0", GID: "0"}}}
	}
	if o, err := s.Configs.Find(config); err == nil {
		c.Configs = []*swarm.ConfigReference{{ConfigID: o.ID, ConfigName: o.Spec.Name, File: &swarm.ConfigReferenceFileTarget{Name: "/c", UID: "0", GID: "0"}}}
	}
	if host {
		c.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/", Target: "/host"}}
	}
	return swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}, TaskTemplate: swarm.TaskSpec{ContainerSpec: c}}
}

func (w *roleWalk) deploy(spec swarm.ServiceSpec, query string) {
	if o, err := w.m.store.Snapshot().Services.Find(spec.Name); err == nil {
		w.try(fmt.Sprintf("POST /services/%s/update?version=%d%s", o.ID, o.Version.Index, query), spec)
	} else {
		w.try("POST /services/create", spec)
	}
}

func (w *roleWalk) payload(name string, labels map[string]string, data string) any {
	return map[string]any{"Name": name, "Labels": labels, "Data": base64.StdEncoding.EncodeToString([]byte(data))}
}

// step does one of the things that concern secrets, configs, services, volumes and stacks.
func (w *roleWalk) step() {
	kind := w.pick("secrets", "configs")
	name, service := w.pick("offsite", "script", "token", "own"), w.pick("agent", "db", "own")
	inStack := map[string]string{api.StackLabel: "tools"}
	var version uint64
	if o, err := w.m.store.Snapshot().Secrets.Find(name); err == nil && kind == "secrets" {
		version = o.Version.Index
	} else if o, err := w.m.store.Snapshot().Configs.Find(name); err == nil {
		version = o.Version.Index
	}
	update := fmt.Sprintf("POST /%s/%s/update?version=%d", kind, name, version)
	routed := w.spec(service, "", "", false)
	routed.Labels = map[string]string{"skep.http.host": "a.test", "skep.http.port": "80", w.pick("skep.http.auth", "skep.http.tls"): w.pick(name, "secret:"+name)}
	steps := []func(){
		func() { w.try("POST /"+kind+"/create", w.payload(name, inStack, another)) },
		func() { w.try("POST /skep/"+kind+"/"+name+"/replace", w.payload(name, nil, another)) },
		func() { w.try(update, w.payload(name, inStack, another)) },
		func() {
			w.try(update, map[string]any{"Name": name, "Labels": []map[string]string{nil, inStack}[w.rand.IntN(2)]})
		},
		func() { w.try("DELETE /"+kind+"/"+name, nil) },
		func() { w.try("GET /"+kind+w.pick("", "/"+name), nil) },
		func() { w.deploy(w.spec(service, name, w.pick("script", "own", ""), w.rand.IntN(4) == 0), "") },
		func() { w.deploy(w.spec(service, "offsite", "", false), w.pick("", "&rollback=previous")) },
		func() { w.deploy(routed, "") },
		func() { w.try("DELETE /services/"+service, nil) },
		func() { w.try("POST /skep/volumes/pg/update", map[string]any{"Remove": []string{"backup"}}) },
		func() {
			w.try("POST /skep/volumes/pg/update", map[string]any{"Set": map[string]string{"backup": name}})
		},
		func() { w.try("DELETE /volumes/pg", nil) },
		func() {
			w.try(w.pick("GET /skep/stacks/tools/file", "GET /skep/volumes", "GET /skep/backups", "GET /services", "GET /info"), nil)
		},
	}
	w.role = []admin.Role{admin.Operator, admin.Operator, admin.Operator, admin.Viewer}[w.rand.IntN(4)]
	steps[w.rand.IntN(len(steps))]()
}

// deployAgent is the admin's unchanged file, which names its config and its secret.
func (w *roleWalk) deployAgent() {
	w.role = admin.Admin
	agent := w.spec("agent", "token", "script", true)
	agent.Labels = map[string]string{api.StackLabel: "tools"}
	w.deploy(agent, "")
}

// breach says what a task gets that it must not.
func (w *roleWalk) breach(svc *object.Service) string {
	s, c := w.m.store.Snapshot(), svc.Spec.TaskTemplate.ContainerSpec
	var files []string
	for _, ref := range c.Secrets {
		o, _ := s.Secrets.Get(ref.SecretID)
		files = append(files, string(o.Spec.Data))
	}
	for _, ref := range c.Configs {
		o, _ := s.Configs.Get(ref.ConfigID)
		files = append(files, string(o.Spec.Data))
	}
	onHost := slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return m.Type == mount.TypeBind })
	switch {
	case strings.Contains(strings.Join(files, ""), hush):
		return "reads the password of the backups"
	case onHost && slices.Contains(files, another):
		return "runs an operator's script on the host"
	}
	return ""
}

func TestRoles_NoSequenceOfAllowedStepsReachesWhatIsAnAdmins(t *testing.T) {
	needs.Slow(t)
	for seed := range uint64(12) {
		w := &roleWalk{volumeSwarm: newVolumeSwarm(t), rand: rand.New(rand.NewPCG(seed, 0))}
		w.role = admin.Admin
		w.target("offsite", hush, "")
		w.do("POST /volumes/create", `{"Name":"pg","Driver":"skep","DriverOpts":{"backup":"offsite"}}`, "")
		w.do("POST /configs/create", w.payload("script", map[string]string{api.StackLabel: "tools"}, ours), "")
		w.do("POST /secrets/create", w.payload("token", nil, ours), "")
		w.deployAgent()
		w.do("POST /skep/stacks/tools/file", api.StackFile{Compose: "x-a: &a {content: " + hush + "}\nsecrets: {password: {<<: *a}}"}, "")
		for range 150 {
			if w.step(); w.rand.IntN(15) == 0 {
				w.deployAgent()
			}
			for svc := range w.m.store.Snapshot().Services.All() {
				if what := w.breach(svc); what != "" {
					t.Fatalf("seed %d: service %s %s after\n%s", seed, svc.Spec.Name, what, strings.Join(w.log, "\n"))
				}
			}
		}
	}
}

func TestRoles_ASecretThatAServiceHasReadIsNoNewTarget(t *testing.T) {
	w := &roleWalk{volumeSwarm: newVolumeSwarm(t)}
	w.role = admin.Admin
	w.target("offsite", hush, "")
	w.deploy(w.spec("early", "offsite", "", false), "")
	w.do("POST /volumes/create", `{"Name":"pg","Driver":"skep","DriverOpts":{"backup":"offsite"}}`, "service early has read secret offsite")
}

func TestRoles_WhatAnOperatorHasKnownIsNoNewTarget(t *testing.T) {
	for _, learn := range []func(*roleWalk){
		func(w *roleWalk) {
			w.deploy(w.spec("early", "offsite", "", false), "")
			w.do("DELETE /services/early", "", "")
		},
		func(w *roleWalk) { w.do("DELETE /secrets/offsite", "", ""); w.target("offsite", "mine", "") },
		func(w *roleWalk) {
			w.do("POST /skep/secrets/offsite/replace", w.payload("offsite", nil, "RESTIC_REPOSITORY=/mine\nRESTIC_PASSWORD=mine"), "")
		},
	} {
		w := &roleWalk{volumeSwarm: newVolumeSwarm(t)}
		w.role = admin.Admin
		w.target("offsite", hush, "")
		w.role = admin.Operator
		learn(w)
		w.role = admin.Admin
		w.do("POST /volumes/create", `{"Name":"pg","Driver":"skep","DriverOpts":{"backup":"offsite"}}`, "secret offsite as a backup target: an operator created it")
	}
}

func TestRoles_AnOperatorPlantsNothingForAnAdminsDeployment(t *testing.T) {
	w := &roleWalk{volumeSwarm: newVolumeSwarm(t)}
	w.role = admin.Admin
	w.do("POST /configs/create", w.payload("script", nil, ours), "")
	w.do("POST /volumes/create", `{"Name":"root","DriverOpts":{"type":"none","o":"bind","device":"/"}}`, "")
	agent := w.spec("agent", "", "script", false)
	agent.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "root", Target: "/host"}}
	w.do("POST /services/create", agent, "")

	w.role = admin.Operator
	inStack, script := map[string]string{api.StackLabel: "s"}, w.m.store.Snapshot().Configs.All()
	for o := range script {
		w.do(fmt.Sprintf("POST /configs/script/update?version=%d", o.Version.Index), map[string]any{"Name": "script", "Labels": inStack}, "access denied")
	}
	w.do("POST /skep/configs/script/replace", w.payload("script", nil, another), "access denied")
	w.do("POST /secrets/create", w.payload(api.PartName("s", []byte(ours)), inStack, another), "must match a hash of the data")
	w.do("POST /secrets/create", w.payload(api.PartName("s", []byte(ours)), inStack, ours), "")
	w.do("POST /skep/secrets/"+api.PartName("s", []byte(ours))+"/replace", w.payload("", nil, another), "managed by Skep")
	for name, claimed := range map[string]string{"honest": "app", "planted": "busybox"} {
		spec := w.spec(name, "", "", false)
		spec.Labels = map[string]string{"com.docker.stack.image": claimed}
		w.deploy(spec, "")
		if o, err := w.m.store.Snapshot().Services.Find(name); err != nil || len(o.Spec.Labels) == 0 != (name == "planted") {
			t.Errorf("%s: got %v, %v", name, o, err)
		}
	}
}

func TestRoles_TheFormerVersionOfATargetIsAnAdminsToo(t *testing.T) {
	w := &roleWalk{volumeSwarm: newVolumeSwarm(t)}
	w.role = admin.Admin
	w.target("offsite", hush, "")
	first := w.spec("reader", "offsite", "", false)
	w.do("POST /skep/secrets/offsite/replace", w.payload("offsite", nil, "RESTIC_REPOSITORY=/right\nRESTIC_PASSWORD="+hush), "")
	w.do("POST /volumes/create", `{"Name":"pg","Driver":"skep","DriverOpts":{"backup":"offsite"}}`, "")
	w.role = admin.Operator
	w.do("POST /services/create", w.spec("reader", first.TaskTemplate.ContainerSpec.Secrets[0].SecretID, "", false), "which is or was a backup target")
}

func TestRoles_AnOperatorDoesNotReplaceTheFileOfAStackOnTheHost(t *testing.T) {
	w := &roleWalk{volumeSwarm: newVolumeSwarm(t)}
	w.m.store.Write(t, func(tx *store.Tx) {
		c := tx.Base().Cluster().Clone().(*object.Cluster)
		c.Format = object.CurrentFormat // the files of stacks are kept
		tx.Update(c)
	})
	w.deployAgent()
	w.do("POST /skep/stacks/tools/file", api.StackFile{Compose: ours}, "")
	w.role = admin.Operator
	w.try("POST /skep/stacks/tools/file", api.StackFile{Compose: another})
	if o, ok := w.m.store.Snapshot().Stacks.Get("tools"); !ok || o.Compose != ours {
		t.Errorf("got %v", o)
	}
}
