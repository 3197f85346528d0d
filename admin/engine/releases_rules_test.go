package engine_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/warning"
)

// change updates a service through Docker's API, and expects an error that contains refusal, or none.
func (w releaseSwarm) change(name, query, refusal string, f func(*swarm.ServiceSpec)) {
	w.t.Helper()
	o := w.service(name)
	spec := object.Copy(o.Spec)
	f(&spec)
	w.do(fmt.Sprintf("POST /services/%s/update?version=%d%s", o.ID, o.Version.Index, query), spec, refusal)
}

func (w releaseSwarm) deployByDocker(specs ...swarm.ServiceSpec) {
	w.t.Helper()
	for _, spec := range specs {
		w.change(strings.TrimPrefix(spec.Name, "s_"), "", "", func(s *swarm.ServiceSpec) { *s = spec })
	}
}

// rollBack rolls the stack back, and lets that succeed: no updater runs here.
func (w releaseSwarm) rollBack() {
	w.t.Helper()
	w.request("rollback", api.RollbackRequest{})
	w.end(object.Succeeded)
}

func (w releaseSwarm) image(name string) string {
	return w.service(name).Spec.TaskTemplate.ContainerSpec.Image
}

// key returns the data of the secret that the service web has.
func (w releaseSwarm) key() string {
	o, _ := w.m.store.Snapshot().Secrets.Get(w.service("web").Spec.TaskTemplate.ContainerSpec.Secrets[0].SecretID)
	return string(o.Spec.Data)
}

func withKey(version, data string) api.ReleaseRequest {
	web := idle("web", version)
	web.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretName: "s_key", File: &swarm.SecretReferenceFileTarget{Name: "key", UID: "0", GID: "0"}}}
	key := swarm.SecretSpec{Data: []byte(data), Annotations: swarm.Annotations{Name: "s_key", Labels: map[string]string{api.StackLabel: "s"}}}
	return api.ReleaseRequest{Services: []swarm.ServiceSpec{web}, Secrets: []swarm.SecretSpec{key}, ResolveImage: api.ResolveNever}
}

func TestRule7_SecretsBelongToTheirRelease(t *testing.T) {
	w := newReleaseSwarm(t)
	w.request("releases", withKey("1", "app:1"))
	refused := withKey("2", "refused")
	refused.Services[0].Labels["skep.http.unknown"] = "1"
	w.do("POST /skep/stacks/s/releases", refused, "skep.http.unknown")
	if n := w.m.store.Snapshot().Secrets.Len(); n != 1 {
		t.Errorf("a deploy that was refused leaves %d secrets", n)
	}
	var deploys sync.WaitGroup
	for _, version := range []string{"3", "4"} {
		deploys.Go(func() { w.do("POST /skep/stacks/s/releases", withKey(version, "app:"+version), "") })
	}
	deploys.Wait()
	s := w.m.store.Snapshot()
	for _, r := range s.History("s") {
		c := r.Steps[0].Spec.TaskTemplate.ContainerSpec
		if key, _ := s.Secrets.Get(c.Secrets[0].SecretID); string(key.Spec.Data) != c.Image {
			t.Errorf("release %d has %s with the secret of %s", r.Number, c.Image, key.Spec.Data)
		}
	}
}

func TestRule8_DockersAPICutsAMigrationOnlyOnPurpose(t *testing.T) {
	w := newReleaseSwarm(t)
	migrate := idle("migrate", "1")
	migrate.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
	w.release(migrate)
	w.m.store.Write(t, func(tx *store.Tx) {
		o := w.service("migrate")
		tx.Create(&object.Task{
			ID: "t", ServiceID: o.ID, SpecVersion: o.SpecVersion, JobIteration: &o.JobStatus.JobIteration,
			DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		})
	})
	w.change("migrate", "", "this change would interrupt", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "app:2" })
	w.change("migrate", "", "", func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
}

func TestRule13_ARollbackReturnsToTheCodeThatRanBefore(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("web", "1"), idle("worker", "1"))
	for _, version := range []string{"2", "3", "4"} {
		w.deployByDocker(idle("web", version), idle("worker", version))
	}
	first := w.request("rollback", api.RollbackRequest{})
	if again := w.request("rollback", api.RollbackRequest{}); first.Number != 5 || again.Number != 5 {
		t.Errorf("the rollback is release %d, and typed again %d", first.Number, again.Number)
	}
	w.end(object.Succeeded)
	for _, want := range []string{"app:3", "app:2"} {
		if w.image("web") != want || w.image("worker") != want {
			t.Errorf("got %s and %s, want %s", w.image("web"), w.image("worker"), want)
		}
		w.rollBack()
	}
}

func TestRule13_ARollbackGoesOnFromThatOfAService(t *testing.T) {
	w := newReleaseSwarm(t)
	for _, version := range []string{"1", "2", "3"} {
		w.release(idle("web", version))
	}
	w.change("web", "&rollback=previous", "", func(*swarm.ServiceSpec) {})
	w.end(object.Succeeded)
	if w.rollBack(); w.image("web") != "app:1" {
		t.Errorf("got %s", w.image("web"))
	}
}

func TestRule14_OperatingIsNotReleasing(t *testing.T) {
	w := newReleaseSwarm(t)
	for _, version := range []string{"1", "2", "3"} {
		w.request("releases", withKey(version, "leaked"+version))
	}
	w.end(object.Succeeded)
	var rotated swarm.SecretCreateResponse
	if err := json.Unmarshal([]byte(w.do("POST /skep/secrets/s_key/replace", map[string][]byte{"Data": []byte("new")}, "")), &rotated); err != nil {
		t.Fatal(err)
	}
	w.change("web", "", "", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Secrets[0].SecretID = rotated.ID })
	w.change("web", "", "", func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	w.change("web", "", "", func(s *swarm.ServiceSpec) { *s.Mode.Replicated.Replicas = 4 })
	if n := w.m.store.Snapshot().Releases.Len(); n != 3 {
		t.Errorf("there are %d releases", n)
	}
	for _, want := range []string{"app:2", "app:1"} {
		w.rollBack()
		if n := *w.service("web").Spec.Mode.Replicated.Replicas; w.image("web") != want || w.key() != "new" || n != 4 {
			t.Errorf("got %d of %s with the secret %s, want %s", n, w.image("web"), w.key(), want)
		}
	}
	said := strings.Join(w.request("releases", withKey("1", "leaked1")).Warnings, "\n")
	if !strings.Contains(said, "undoes the scaling of its replicas to 4 and the update of secret s_key") || w.key() != "leaked1" {
		t.Errorf("the deploy gives the secret %s, and says %q", w.key(), said)
	}
}

func TestRelease_RecognisesAWarningThatWasReworded(t *testing.T) {
	w := newReleaseSwarm(t)
	ignored := func(key, text string) warning.Warning {
		return warning.Warning{Code: warning.KeyIgnored, Subject: key, Text: text}
	}
	for i, tt := range []struct {
		sent warning.List
		want []string
	}{
		{sent: warning.List{ignored("web.tty", "it has no effect")}, want: []string{"it has no effect"}},
		{sent: warning.List{ignored("web.tty", "it is ignored")}},
		{sent: warning.List{ignored("web.tty", "it is ignored"), ignored("db.tty", "it is ignored")}, want: []string{"it is ignored"}},
	} {
		req := withKey("1", "key")
		req.Warnings, req.Advice = tt.sent, tt.sent.Texts()
		if got := w.request("releases", req).Warnings; !slices.Equal(got, tt.want) {
			t.Errorf("deploy %d: got %q, want %q", i+1, got, tt.want)
		}
	}
}

func TestRelease_RepeatsNoAdviceWithoutCodes(t *testing.T) {
	w := newReleaseSwarm(t)
	for _, tt := range []struct{ advice, want []string }{
		{advice: []string{"compose.yaml:3: one"}, want: []string{"compose.yaml:3: one"}},
		{advice: []string{"/ci/compose.yaml:9: one", "two"}, want: []string{"two"}},
		{},
		{advice: []string{"two"}, want: []string{"two"}},
	} {
		req := withKey("1", "key")
		req.Advice = tt.advice
		if got := w.request("releases", req).Warnings; !slices.Equal(got, tt.want) {
			t.Errorf("of %q it says %q", tt.advice, got)
		}
	}
}

func TestRule7_AChangeByHandDoesNotEndARelease(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("db", "1"), idle("web", "1"), idle("worker", "1"))
	db, web := idle("db", "2"), idle("web", "2")
	*db.Mode.Replicated.Replicas = 1 // no task starts here, so web keeps waiting
	web.Labels[labelspec.After] = "db"
	w.release(db, web, idle("worker", "1"))
	w.deployByDocker(idle("worker", "hotfix"))
	w.change("web", "", "is about to change service s_web", func(s *swarm.ServiceSpec) { s.Labels["by"] = "hand" })
	w.change("db", "", "", func(s *swarm.ServiceSpec) { *s.Mode.Replicated.Replicas = 0 })
	for ch := w.m.store.Since(0); ch.Snapshot.History("s")[1].Outcome == object.Deploying; ch = w.m.store.Since(0) {
		<-ch.Changed
	}
	if w.image("web") != "app:2" || w.image("worker") != "app:hotfix" {
		t.Errorf("got %s and %s", w.image("web"), w.image("worker"))
	}
}

func TestDeploy_FollowsTheRemovalOfItsStackAtOnce(t *testing.T) {
	w := newReleaseSwarm(t)
	w.m.store.Write(t, func(tx *store.Tx) {
		n := &object.Network{PendingDelete: true}
		n.ID, n.Spec.Name = "removed", "s_default"
		tx.Create(n)
	})
	w.request("deploy", api.StackRequest{Partly: true, Compose: "services: {web: {image: app, deploy: {replicas: 0}}}"})
	if got := w.service("web").Spec.TaskTemplate.Networks[0].Target; got == "removed" {
		t.Error("it has the network that was removed")
	}
}
