package engine_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/store"
	"skep/store/custody"
	"skep/store/ident"
	"skep/store/object"
)

// newGranted returns a pair whose task runs a spec. The caller of near is an operator who may exec.
func newGranted(t *testing.T, spec swarm.ContainerSpec) *pair {
	t.Helper()
	p := newPair(t)
	p.near.role, p.near.mayExec = admin.Operator, true
	s := p.members.store.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Revision{ServiceID: p.task.ServiceID, Spec: swarm.TaskSpec{ContainerSpec: &spec}})
	})
	p.members.store.Write(t, func(tx *store.Tx) {
		task, _ := s.Tasks.Get(p.task.ID)
		task = object.Copy(task)
		task.SpecVersion = swarm.Version{Index: s.Index}
		tx.Update(task)
	})
	return p
}

func wantDenied(t *testing.T, n *node, methodPath, body, reason string) {
	t.Helper()
	if status, text := n.call(t, methodPath, body); status != http.StatusForbidden || !strings.Contains(text, reason) {
		t.Errorf("%s: got %d %s; want 403 and %q", methodPath, status, text, reason)
	}
}

const execTrue = `{"Cmd":["true"]}`

func TestOperatorExec_RunsInATaskAndMarksItsSecrets(t *testing.T) {
	secret := &object.Secret{Secret: swarm.Secret{ID: ident.NewID(), Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "key"}}}}
	p := newGranted(t, swarm.ContainerSpec{Secrets: []*swarm.SecretReference{{SecretID: secret.ID}}})
	p.members.store.Write(t, func(tx *store.Tx) { tx.Create(secret) })
	id := p.exec(t, p.near, "exit")
	if status, text := p.near.call(t, "POST /exec/"+id+"/start", `{"Detach":true}`); status != http.StatusOK {
		t.Errorf("start: %d %s", status, text)
	}
	if stored, _ := p.members.store.Snapshot().Secrets.Get(secret.ID); !custody.Known(stored) {
		t.Error("a secret that the operator could read may become a backup target")
	}
	wantDenied(t, p.near, "POST /containers/"+p.name+"/attach", "", "only an admin may attach")
	wantDenied(t, p.near, "GET /containers/"+p.name+"/archive?path=/", "", "only an admin may copy files")
	p.near.mayExec = false
	wantDenied(t, p.near, "POST /containers/"+p.name+"/exec", execTrue, "--role operator --exec")
}

func TestOperatorExec_IsRefusedInATaskThatReachesTheHost(t *testing.T) {
	// Only the task's revision has the mount, as during an update that removes it.
	p := newGranted(t, swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeBind, Source: "/", Target: "/host"}}})
	wantDenied(t, p.near, "POST /containers/"+p.name+"/exec", execTrue, "gives access to the host")
	admins := p.exec(t, p.other, "cat")
	wantDenied(t, p.near, "POST /exec/"+admins+"/start", `{"Detach":true}`, "gives access to the host")
	wantDenied(t, p.near, "POST /exec/"+admins+"/resize?h=1&w=1", "", "gives access to the host")
}

func TestOperatorExec_IsNeverPrivileged(t *testing.T) {
	p := newGranted(t, swarm.ContainerSpec{})
	const privileged = `{"Cmd":["cat"],"Privileged":true}`
	wantDenied(t, p.near, "POST /containers/"+p.name+"/exec", privileged, "a privileged process")
	admins := get[container.ExecCreateResponse](t, p.other, "POST /containers/"+p.name+"/exec", privileged)
	wantDenied(t, p.near, "POST /exec/"+admins.ID+"/start", `{"Detach":true}`, "a privileged process")
}

func TestOperatorExec_BelievesNeitherLabelsNorOtherNodes(t *testing.T) {
	p := newGranted(t, swarm.ContainerSpec{})
	own := p.startOn(t, p.near, "own", map[string]string{"com.docker.swarm.task.id": p.task.ID}, "sleep")
	wantDenied(t, p.near, "POST /containers/own/exec", execTrue, "only in the containers of services")
	p.members.store.Write(t, func(tx *store.Tx) {
		task, _ := tx.Base().Tasks.Get(p.task.ID)
		task = object.Copy(task)
		task.Status.ContainerStatus.ContainerID = own.id // the worker claims the manager's container
		tx.Update(task)
	})
	wantDenied(t, p.near, "POST /containers/"+own.id+"/exec", execTrue, "only in the containers of services")
	p.far.role, p.far.mayExec = admin.Operator, true
	wantDenied(t, p.far, "POST /containers/"+p.name+"/exec", execTrue, "only a manager")
}
