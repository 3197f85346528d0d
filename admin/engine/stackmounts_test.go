package engine_test

import (
	"bytes"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/stackstate"
	"skep/exec/filetree"
	"skep/store/custody"
	"skep/store/labelspec"
	"skep/store/object"
)

func TestRule5_AnotherClientCannotDropWhatSkepAdded(t *testing.T) {
	w, db := newReleaseSwarm(t), idle("db", "1")
	db.Labels[labelspec.Compose] = "true"
	db.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "s_db_anon.data", Target: "/data"}}
	w.release(db)
	w.put(idle("db", "2"), "s_db would lose its data at /data")
	db.TaskTemplate.ContainerSpec.Mounts = nil
	w.put(db, "") // as service update --mount-rm does
}

func TestRule3_OnlyAnAdminsFoldersOnNodesOutlastTheStack(t *testing.T) {
	w := newReleaseSwarm(t)
	deploy := func(mounts ...object.MountDecision) {
		decided := object.Decisions{ReadAs: object.ComposeProject, Mounts: mounts}
		w.request("releases", api.ReleaseRequest{Services: []swarm.ServiceSpec{idle("db", "1")}, ResolveImage: api.ResolveNever, Decided: decided})
	}
	on := func(node, path string) object.MountDecision {
		return object.MountDecision{Source: "./data", As: object.MountBind, Data: path, Nodes: []string{node}}
	}
	deploy(on("wrk1id", "/srv/data"), on("removed", "/srv/other"))
	w.role = admin.Operator
	deploy(on("wrk1id", "/srv/chosen"), object.MountDecision{Source: "./conf", As: object.MountFiles})
	w.do("DELETE /services/s_db", "", "")
	if got := stackstate.Decisions(w.m.store.Snapshot(), "s"); got.ReadAs != "" || len(got.Mounts) != 1 || got.Mounts[0].Data != "/srv/data" {
		t.Errorf("it remembers %+v", got)
	}
}

func TestRule4_TheDashboardMakesOneVolume(t *testing.T) {
	w := newReleaseSwarm(t)
	w.request("deploy", api.StackRequest{Partly: true, Compose: "name: s\nservices: {db: {image: db, volumes: [rows:/d], deploy: {replicas: 0}}}\nvolumes: {rows: }"})
	if got := stackstate.Decisions(w.m.store.Snapshot(), "s").Mounts; len(got) != 1 || got[0].Data != w.record("s_rows").Name {
		t.Errorf("it has decided %+v", got)
	}
}

func TestRelease_MarksFilesThatExceedOneTransaction(t *testing.T) {
	w, web := newReleaseSwarm(t), idle("web", "1")
	c := web.TaskTemplate.ContainerSpec
	for i := range 5 {
		part := swarm.SecretSpec{Data: bytes.Repeat([]byte{byte(i)}, filetree.PartSize)}
		part.Name = api.PartName("s", part.Data)
		part.Labels = map[string]string{api.StackLabel: "s"}
		w.do("POST /secrets/create", part, "")
		c.Secrets = append(c.Secrets, &swarm.SecretReference{SecretName: part.Name, File: &swarm.SecretReferenceFileTarget{Name: part.Name, UID: "0", GID: "0"}})
	}
	w.role = admin.Operator
	w.release(web)
	w.service("web")
	for o := range w.m.store.Snapshot().Secrets.All() {
		if !custody.Known(o) {
			t.Errorf("%s is not marked", o.Spec.Name)
		}
	}
}

func TestRule7_AnAtomicReleaseLacksNothing(t *testing.T) {
	w := newReleaseSwarm(t)
	req := api.ReleaseRequest{Services: []swarm.ServiceSpec{idle("db", "unknown")}, Atomic: true}
	w.do("POST /skep/stacks/s/releases", req, "its registry has not resolved the tag")
	if w.m.store.Snapshot().LastRelease("s") != nil {
		t.Error("the refused release is stored")
	}
	req.Atomic = false
	if reply := w.request("releases", req); len(reply.Withheld) != 1 {
		t.Errorf("a deploy that is not atomic withholds %q", reply.Withheld)
	}
}

func TestCompare_KeepsAnOperatorToTheStacksMounts(t *testing.T) {
	w := newReleaseSwarm(t)
	spec := idle("web", "1")
	spec.Labels[labelspec.Compose] = "true"
	spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/srv/shop/app", Target: "/app"}}
	w.release(spec)
	w.role = admin.Operator
	for _, path := range []string{"/srv/shop/.env", "/srv/shop/app/../.env", "/srv/shop/application", "/srv/shop/app/"} {
		req := api.FolderComparison{Question: filetree.Question{Files: []filetree.File{{Path: path}}}}
		w.do("POST /skep/stacks/s/compare", req, "only an admin may compare it")
	}
	w.do("POST /skep/stacks/s/compare", api.FolderComparison{Volume: "other"}, "only an admin may compare it")
}
