package engine_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/release"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// releaseSwarm is a leader that carries releases out, and has no other loop.
type releaseSwarm struct{ *volumeSwarm }

func newReleaseSwarm(t *testing.T) releaseSwarm {
	t.Helper()
	w := releaseSwarm{newVolumeSwarm(t)}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- w.releases.CarryOut(ctx, w.m.store) }()
	t.Cleanup(func() {
		if stop(); !errors.Is(<-ended, context.Canceled) {
			t.Error("the loop has failed")
		}
	})
	return w
}

// idle returns a service of the stack s that has no replica, and so runs as it should at once.
func idle(name, version string) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "app:" + version}}}
	spec.Name, spec.Labels = "s_"+name, map[string]string{api.StackLabel: "s"}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
	return spec
}

// request makes a release, and returns when the leader has sent all its steps.
func (w releaseSwarm) request(verb string, body any) (reply api.ReleaseReply) {
	w.t.Helper()
	if err := json.Unmarshal([]byte(w.do("POST /skep/stacks/s/"+verb, body, "")), &reply); err != nil {
		w.t.Fatal(err)
	}
	if reply.Number != 0 {
		w.awaitSent()
	}
	return reply
}

// awaitSent returns when the leader has saved the progress of the last release.
func (w releaseSwarm) awaitSent() {
	for {
		ch := w.m.store.Since(0)
		if r := ch.Snapshot.LastRelease("s"); r.Outcome != object.Deploying || r.Begun && r.Steps[0].State != "" {
			return
		}
		<-ch.Changed
	}
}

func (w releaseSwarm) release(specs ...swarm.ServiceSpec) api.ReleaseReply {
	w.t.Helper()
	return w.request("releases", api.ReleaseRequest{Services: specs, ResolveImage: api.ResolveNever})
}

// end gives the last release an outcome.
func (w releaseSwarm) end(outcome object.Outcome) {
	w.awaitSent() // or else the leader would overwrite the outcome
	w.m.store.Write(w.t, func(tx *store.Tx) {
		last := object.Copy(tx.Base().LastRelease("s"))
		last.Outcome = outcome
		tx.Update(last)
	})
}

func (w releaseSwarm) service(name string) *object.Service {
	w.t.Helper()
	o, err := w.m.store.Snapshot().Services.Find("s_" + name)
	if err != nil {
		w.t.Fatal(err)
	}
	return o
}

func TestRelease_HasTheRightsOfItsAuthor(t *testing.T) {
	w := newReleaseSwarm(t)
	onHost, withVolume := idle("web", "1"), idle("web", "2")
	onHost.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/", Target: "/host"}}
	withVolume.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "later", Target: "/data"}}
	w.m.store.Write(t, func(tx *store.Tx) { // no other node is asked for its volumes
		tx.Delete(tx.Base().Get(object.KindNode, "wrk1id"))
	})
	w.request("releases", api.ReleaseRequest{
		Services: []swarm.ServiceSpec{onHost}, ResolveImage: api.ResolveNever,
		Logins: api.RegistryLogins{"docker.io": &registry.AuthConfig{Password: hush}},
		File:   api.StackFile{Compose: "secrets: {}", Variables: map[string]string{"KEY": hush}},
	})

	w.role = admin.Operator
	w.release(withVolume)
	if !w.service("web").Restricted {
		t.Error("the leader has sent an operator's service with more than an operator's rights")
	}
	w.do("POST /skep/stacks/s/rollback", api.RollbackRequest{To: 1}, "access denied")
	w.do("POST /skep/stacks/s/releases", api.ReleaseRequest{Services: []swarm.ServiceSpec{onHost}, ResolveImage: api.ResolveNever}, "access denied")
	again, _ := json.Marshal(w.release(withVolume))
	for _, answer := range []string{string(again), w.do("GET /skep/stacks/s/releases", "", ""), w.do("GET /skep/stacks/s/file", "", "")} {
		if strings.Contains(answer, hush) {
			t.Errorf("an operator gets %s", answer)
		}
	}

	w.role = admin.Admin
	w.release(idle("web", "3"))
	if w.request("rollback", api.RollbackRequest{To: 2}); !w.service("web").Restricted {
		t.Error("an admin's rollback has lifted the restriction of an operator's service")
	}
	w.role = admin.Viewer
	w.do("POST /skep/stacks/s/rollback", api.RollbackRequest{}, "access denied")
}

func TestRelease_GivesAnUnchangedServiceOnlyItsNewLogin(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("web", "1"))
	w.release(idle("web", "2"))
	logins := api.RegistryLogins{"docker.io": &registry.AuthConfig{Password: "new"}}
	reply := w.request("releases", api.ReleaseRequest{Services: []swarm.ServiceSpec{idle("web", "2")}, ResolveImage: api.ResolveNever, Logins: logins})
	web := w.service("web")
	if reply.Number != 2 || web.Auth == nil || web.PreviousSpec.TaskTemplate.ContainerSpec.Image != "app:1" {
		t.Errorf("release %d, login %v, previous image %s", reply.Number, web.Auth, web.PreviousSpec.TaskTemplate.ContainerSpec.Image)
	}
}

func TestRollback_RunsNeitherAJobNorAPreDeployCommand(t *testing.T) {
	w := newReleaseSwarm(t)
	stack := func(version string) []swarm.ServiceSpec {
		job, web := idle("job", version), idle("web", version)
		job.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
		web.Labels[labelspec.PreDeploy] = "migrate"
		return []swarm.ServiceSpec{job, web}
	}
	w.release(stack("1")...)
	w.release(stack("2")...)
	if object.RunSkipped(&w.service("job").Service) || !w.service("web").AwaitsPreDeploy() {
		t.Fatal("a deploy runs nothing")
	}
	w.request("rollback", api.RollbackRequest{To: 1})
	if job, web := w.service("job"), w.service("web"); !object.RunSkipped(&job.Service) || web.AwaitsPreDeploy() || job.Spec.TaskTemplate.ContainerSpec.Image != "app:1" {
		t.Errorf("the job has %+v, and the command is %+v", job.UpdateStatus, web.Order.Run)
	}
}

func TestRelease_KeepsTheFilesOfTheLastTen(t *testing.T) {
	w := newReleaseSwarm(t)
	var parts []string
	for i := range release.Kept + 2 {
		data := fmt.Append(nil, i)
		part := swarm.SecretSpec{Data: data, Annotations: swarm.Annotations{Name: api.PartName("s", data), Labels: map[string]string{api.StackLabel: "s"}}}
		w.do("POST /secrets/create", part, "")
		web := idle("web", "1")
		web.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretName: part.Name, File: &swarm.SecretReferenceFileTarget{Name: "f", UID: "0", GID: "0"}}}
		w.release(web)
		parts = append(parts, part.Name)
	}
	var left []string
	for o := range w.m.store.Snapshot().Secrets.All() {
		left = append(left, o.Spec.Name)
	}
	if slices.Sort(left); !slices.Equal(left, slices.Sorted(slices.Values(parts[2:]))) {
		t.Errorf("%d files are left: %v", len(left), left)
	}
	w.do("DELETE /secrets/"+parts[2], "", "holds files of release 3 of stack s")
	w.do("POST /skep/stacks/s/rollback", api.RollbackRequest{To: 2}, "has no release 2")
	if w.request("rollback", api.RollbackRequest{To: 3}); w.service("web").Spec.TaskTemplate.ContainerSpec.Secrets[0].SecretName != parts[2] {
		t.Error("the rollback has not brought the file back")
	}
	w.do("DELETE /services/s_web", "", "")
	if n := w.m.store.Snapshot().Releases.Len(); n != 0 {
		t.Errorf("%d releases outlive their stack", n)
	}
}

func TestDeploy_GivesANameItsFormerVersionBack(t *testing.T) {
	w := newReleaseSwarm(t)
	deploy := func(data string) api.ReleaseReply {
		const file = "name: s\nservices: {web: {image: app, secrets: [key], deploy: {replicas: 0}}}\nsecrets: {key: {content: $KEY}}"
		return w.request("deploy", api.StackRequest{Partly: true, Compose: file, Variables: map[string]string{"KEY": data}})
	}
	w.do("POST /skep/stacks/s/deploy", api.StackRequest{Compose: "services: {web: {image: app}}"}, "a deploy is all or nothing")
	deploy("one")
	deploy("two")
	w.request("rollback", api.RollbackRequest{})
	if steps := deploy("one").Steps; steps[0].Action != api.StepKeep {
		t.Errorf("the file of the release that runs changes %+v", steps)
	}
	const withData = "services: {web: {image: app, volumes: ['%[1]s:/data'], deploy: {replicas: 0}}}\nvolumes: {%[1]s: {}}"
	w.request("deploy", api.StackRequest{Partly: true, Compose: fmt.Sprintf(withData, "rows")})
	w.do("POST /skep/stacks/s/deploy", api.StackRequest{Compose: fmt.Sprintf(withData, "renamed")}, "would start without its data")
	const renamedService = "services: {site: {image: app, volumes: ['other:/data'], deploy: {replicas: 0}}}\nvolumes: {other: {}}"
	w.do("POST /skep/stacks/s/deploy", api.StackRequest{Compose: renamedService}, "site has its data at /data in volume s_rows")
	w.do("POST /skep/stacks/s/deploy", api.StackRequest{Compose: fmt.Sprintf(withData, "rows"), Digest: "of another plan"}, "has changed since the preview")
}

func TestRelease_StopsNoTaskForAnImageThatCannotBeFound(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("db", "1"))
	w.m.store.Write(t, func(tx *store.Tx) {
		db := w.service("db")
		running := swarm.TaskStatus{State: swarm.TaskStateRunning}
		tx.Create(&object.Task{ID: "t", ServiceID: db.ID, SpecVersion: db.SpecVersion, Slot: 1, DesiredState: swarm.TaskStateRunning, Status: running})
	})
	status, answer := w.call(t, "POST /skep/stacks/s/releases", `{"Services": [{"Name": "s_db", "Labels": {"`+api.StackLabel+`": "s"}, "TaskTemplate": {"ContainerSpec": {"Image": "app:typo"}}}]}`)
	if status != http.StatusBadRequest || !strings.Contains(answer, "its running tasks would be stopped to switch to the image app:typo") {
		t.Errorf("%d %s", status, answer)
	}
}

func TestRollback_IsRefusedWithoutItsImage(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("web", "1@sha256:"+strings.Repeat("a", 64)))
	w.release(idle("web", "2"))
	w.do("POST /skep/stacks/s/rollback", api.RollbackRequest{To: 1}, "nothing is rolled back to release 1: service s_web: no reachable node has its image")
	if last := w.m.store.Snapshot().LastRelease("s"); last.Number != 2 {
		t.Errorf("there is a release %d", last.Number)
	}
}

func TestRelease_ThatHasFailedStaysSoWhenItIsRepeated(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("web", "1"))
	for ch := w.m.store.Since(0); ch.Snapshot.LastRelease("s").Outcome == object.Deploying; ch = w.m.store.Since(0) {
		<-ch.Changed
	}
	w.end(object.Failed)
	reply := w.release(idle("web", "1"))
	if history := w.m.store.Snapshot().History("s"); reply.Number != 2 || history[0].Outcome != object.Failed || !history[1].Retry {
		t.Errorf("release %d, and the first is %s", reply.Number, history[0].Outcome)
	}
}

func TestRollback_NamesTheWayOutOfTheOldestRelease(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("web", "1"))
	w.release(idle("web", "2"))
	w.request("rollback", api.RollbackRequest{})
	w.end(object.Succeeded)
	w.do("POST /skep/stacks/s/rollback", api.RollbackRequest{}, "is already rolled back to release 1, and its history has no earlier release that worked")
}

func TestRollback_KeepsItsWarningsForThoseWhoFollowIt(t *testing.T) {
	w := newReleaseSwarm(t)
	withVolume := idle("web", "2")
	withVolume.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "rows", Target: "/data"}}
	w.m.store.Write(t, func(tx *store.Tx) { // no other node is asked for its volumes
		tx.Delete(tx.Base().Get(object.KindNode, "wrk1id"))
	})
	w.release(idle("web", "1"))
	w.release(withVolume)
	w.request("rollback", api.RollbackRequest{To: 1})
	if said := release.View(w.m.store.Snapshot().LastRelease("s")).Warnings; !strings.Contains(strings.Join(said, "\n"), "no longer mounts rows") {
		t.Errorf("the rollback warns of %q", said)
	}
}

func TestRule13_ARollbackSwitchesAVolumeOnlyOnRequest(t *testing.T) {
	w := newReleaseSwarm(t)
	w.m.store.Write(t, func(tx *store.Tx) { // no other node is asked for its volumes
		tx.Delete(tx.Base().Get(object.KindNode, "wrk1id"))
	})
	for _, version := range []string{"16", "17"} {
		db := idle("db", version)
		db.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "pg" + version, Target: "/data"}}
		w.release(db)
	}
	mounted := func() string { return w.service("db").Spec.TaskTemplate.ContainerSpec.Mounts[0].Source }
	w.do("POST /skep/stacks/s/rollback", api.RollbackRequest{}, "skep stack rollback --switch-volumes s 1")
	if mounted() != "pg17" {
		t.Error("a refused rollback has switched the volume")
	}
	if w.request("rollback", api.RollbackRequest{To: 1, SwitchVolumes: true}); mounted() != "pg16" {
		t.Error("a confirmed rollback has not switched the volume")
	}
}

func TestRelease_NamesWhatAPruneAndARollbackLeave(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("web", "1"), idle("debug", "1"))
	pruning := api.ReleaseRequest{Services: []swarm.ServiceSpec{idle("web", "2")}, ResolveImage: api.ResolveNever, Prune: true, Inactive: []string{"s_debug"}}
	warnsOf(t, fmt.Sprint(w.request("releases", pruning).Warnings), "skep service rm s_debug")
	w.end(object.Succeeded)

	scaled := object.Copy(w.service("web"))
	scaled.Spec.Mode.Replicated.Replicas = new(uint64(3))
	w.m.store.Write(t, func(tx *store.Tx) { tx.Update(scaled) })
	warnsOf(t, fmt.Sprint(w.request("rollback", api.RollbackRequest{}).Notes), "s_web stays scaled to 3")
}

func TestRelease_OfAnOperatorIsNotShownAsTheAuthorOfAnAdminsFile(t *testing.T) {
	w := newReleaseSwarm(t)
	deploy := func(version string) {
		file := api.StackFile{Compose: "secrets: {} # " + version, Variables: map[string]string{"KEY": hush}}
		w.request("releases", api.ReleaseRequest{Services: []swarm.ServiceSpec{idle("web", version)}, ResolveImage: api.ResolveNever, File: file})
		w.end(object.Succeeded)
	}
	check := func(when string) {
		var file api.StackFile
		err := json.Unmarshal([]byte(w.do("GET /skep/stacks/s/file", "", "")), &file)
		isLatest := file.Deployed.Equal(w.m.store.Snapshot().LastRelease("s").CreatedAt)
		if err != nil || !strings.HasSuffix(file.Compose, "# first") || isLatest || len(file.Since) != 1 {
			t.Errorf("%s: got %+v, %v", when, file, err)
		}
	}
	deploy("first")
	w.role = admin.Operator
	for i := range release.Kept + 1 {
		deploy(fmt.Sprint(i))
		check(fmt.Sprint("after deploy ", i))
	}
	w.role = admin.Admin
	w.request("rollback", api.RollbackRequest{})
	check("after an admin's rollback")
}

func TestRelease_RollsBackToAStackThatRanWithoutReleases(t *testing.T) {
	w := newReleaseSwarm(t)
	w.put(idle("web", "1"), "")
	w.do("POST /skep/stacks/s/rollback", api.RollbackRequest{}, "has no releases")
	if reply := w.release(idle("web", "2")); reply.Number != 2 || w.service("web").Spec.TaskTemplate.ContainerSpec.Image != "app:2" {
		t.Fatalf("the first release: %+v", reply)
	}
	if w.request("rollback", api.RollbackRequest{}); w.service("web").Spec.TaskTemplate.ContainerSpec.Image != "app:1" {
		t.Error("the rollback has not returned to the stack as it was found")
	}
}

func TestRelease_MayBeLargerThanOneSpec(t *testing.T) {
	w := newReleaseSwarm(t)
	stack := func(services int) (specs []swarm.ServiceSpec) {
		for i := range services {
			spec := idle(fmt.Sprint("n", i), "1")
			spec.TaskTemplate.ContainerSpec.Env = []string{"A=" + strings.Repeat("x", 100_000)}
			specs = append(specs, spec)
		}
		return specs
	}
	w.do("POST /skep/stacks/s/releases", api.ReleaseRequest{Services: stack(16), ResolveImage: api.ResolveNever}, "but the limit is")
	if reply := w.release(stack(15)...); reply.Number != 1 {
		t.Errorf("got %+v", reply)
	}
}

func TestRollback_NamesTheCommitForCodeInABindMount(t *testing.T) {
	w := newReleaseSwarm(t)
	for _, version := range []string{"1", "2"} {
		web := idle("web", version)
		web.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/srv/app", Target: "/app", ReadOnly: true}}
		w.request("releases", api.ReleaseRequest{Services: []swarm.ServiceSpec{web}, ResolveImage: api.ResolveNever, Commit: "c" + version})
	}
	if got := strings.Join(w.request("rollback", api.RollbackRequest{}).Warnings, "\n"); !strings.Contains(got, "check out commit c1") {
		t.Errorf("got %q", got)
	}
}

func TestRule11_ARepeatedDeployUndoesNothingThatItHasNotChanged(t *testing.T) {
	w := newReleaseSwarm(t)
	w.release(idle("web", "1"))
	w.end(object.Succeeded)
	w.release(idle("web", "2"))
	w.end(object.Failed)
	w.m.store.Write(t, func(tx *store.Tx) {
		retry := object.Copy(tx.Base().LastRelease("s"))
		retry.ID, retry.Meta, retry.Number = object.ReleaseID("s", 3), swarm.Meta{}, 3
		retry.Retry, retry.Atomic, retry.Steps[0].Action = true, true, object.StepKeep
		tx.Create(retry)
	})
	w.expectStays("has changed nothing")
}

func TestRule11_ALaterFailureUndoesNoReleaseThatHadToStay(t *testing.T) {
	w := newReleaseSwarm(t)
	for _, version := range []string{"1", "2", "3"} {
		w.release(idle("web", version))
		w.end(object.Succeeded)
	}
	w.m.store.Write(t, func(tx *store.Tx) {
		// As the watch leaves a release that has run a migration.
		stayed, hotfix := object.Copy(tx.Base().History("s")[1]), object.Copy(tx.Base().LastRelease("s"))
		stayed.Outcome, stayed.Steps[0].Fails, stayed.Steps[0].Routine = object.Failed, true, true
		hotfix.Outcome, hotfix.Atomic = object.Failed, true
		tx.Update(stayed)
		tx.Update(hotfix)
	})
	w.expectStays("would also undo release 2")
}

func TestRule7_ASiteMayDeclineTheRollback(t *testing.T) {
	w := newReleaseSwarm(t)
	for _, version := range []string{"1", "2"} {
		w.release(idle("web", version))
		w.end(object.Succeeded)
	}
	w.m.store.Write(t, func(tx *store.Tx) {
		failed := object.Copy(tx.Base().LastRelease("s"))
		step := &failed.Steps[0]
		failed.Outcome, failed.Atomic, step.Fails, step.Routine = object.Failed, true, true, false
		step.Spec.Labels["skep.http.host"] = "shop.test"
		step.Spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionPause}
		tx.Update(failed)
	})
	w.expectStays("the failure_action of s_web is not rollback")
}

// expectStays waits until the leader has decided about the last release, which has failed, and must not be rolled back.
func (w releaseSwarm) expectStays(why string) {
	w.t.Helper()
	for ch := w.m.store.Since(0); ch.Snapshot.LastRelease("s").Atomic; ch = w.m.store.Since(0) {
		<-ch.Changed
	}
	if last := w.m.store.Snapshot().LastRelease("s"); last.IsRollback() || !strings.Contains(last.Error, why) {
		w.t.Errorf("the last release is %d, from %d: %s", last.Number, last.Origin, last.Error)
	}
}
