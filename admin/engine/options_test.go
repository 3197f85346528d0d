package engine_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine"
	"skep/store"
	"skep/store/object"
)

func TestOptions_ApplyOnlyWhenSomebodyWithTheRightsAsks(t *testing.T) {
	const privileged, rollback = `"skep.privileged":"true"`, "&rollback=previous"
	m := initialised(t)
	n := newNodeWith(t, func(c *engine.Config) { c.Swarm = m.membership })
	m.store.Write(t, func(tx *store.Tx) {
		c := tx.Base().Cluster().Clone().(*object.Cluster)
		c.Format = object.CurrentFormat
		tx.Update(c)
		// A released version stores any label.
		spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "a", Labels: map[string]string{"skep.privileged": "true"}}
		object.FillMode(&spec.Mode)
		store.CreateService(tx, spec, nil)
	})
	for _, step := range []struct {
		name                 string
		role                 admin.Role
		query, image, labels string
		status               int
		applies              bool
	}{
		{"an operator changes the image", admin.Operator, "", "b", privileged, http.StatusOK, false},
		{"an admin changes the image", admin.Admin, "", "c", privileged, http.StatusOK, false},
		{"an admin rolls back", admin.Admin, rollback, "c", "", http.StatusOK, false},
		{"an admin adds another option", admin.Admin, "", "b", privileged + `,"skep.shm-size":"1m"`, http.StatusBadRequest, false},
		{"an operator removes it", admin.Operator, "", "b", "", http.StatusOK, false},
		{"an operator returns to it", admin.Operator, rollback, "b", "", http.StatusOK, false},
		{"an operator sets a harmless one", admin.Operator, "", "b", `"skep.shm-size":"1m"`, http.StatusOK, true},
		{"an operator asks for it", admin.Operator, "", "b", privileged, http.StatusForbidden, true},
		{"an admin asks for it", admin.Admin, "", "b", privileged, http.StatusOK, true},
		{"an operator scales", admin.Operator, "", "b", privileged, http.StatusOK, true},
		{"an operator changes the image again", admin.Operator, "", "c", privileged, http.StatusForbidden, true},
		{"an operator removes it again", admin.Operator, "", "b", "", http.StatusOK, false},
		{"an operator returns to the admin's", admin.Operator, rollback, "b", "", http.StatusForbidden, false},
		{"an admin returns to it", admin.Admin, rollback, "b", "", http.StatusOK, true},
	} {
		n.role = step.role
		o := slices.Collect(m.store.Snapshot().Services.All())[0]
		body := fmt.Sprintf(`{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":%q,"Labels":{%s}}}}`, step.image, step.labels)
		status, text := n.call(t, fmt.Sprintf("POST /services/%s/update?version=%d%s", o.ID, o.Version.Index, step.query), body)
		s := m.store.Snapshot()
		o, _ = s.Services.Get(o.ID)
		rev := s.Revision(o.ID, o.SpecVersion)
		if status != step.status || rev.Options != step.applies || o.Options != step.applies {
			t.Fatalf("%s: %d %s, options %t and %t", step.name, status, text, o.Options, rev.Options)
		}
	}
	n.role = admin.Operator
	for _, label := range []string{
		privileged, `"skep.devices":"/dev/sda"`, `"skep.device-cgroup-rules":"b 8:* r"`, `"skep.security-opt":"seccomp=unconfined"`,
		`"skep.pid":"host"`, `"skep.uts":"host"`, `"skep.ipc":"host"`, `"skep.cgroupns":"host"`, `"skep.cgroup-parent":"/"`,
		`"skep.gpus":"all"`, `"skep.devices":"nvidia.com/gpu=0"`,
	} {
		body := `{"Name":"new","TaskTemplate":{"ContainerSpec":{"Image":"a","Labels":{` + label + `}}}}`
		if status, text := n.call(t, "POST /services/create", body); status != http.StatusForbidden {
			t.Errorf("an operator creates a service with %s: %d %s", label, status, text)
		}
	}
}

// A stored service may have checked options, and a label skep.gpus that nobody has checked.
func TestOptions_GiveGPUsOnlyOnceTheyAreChecked(t *testing.T) {
	m := initialised(t)
	n := newNodeWith(t, func(c *engine.Config) { c.Swarm = m.membership })
	m.store.Write(t, func(tx *store.Tx) {
		c := tx.Base().Cluster().Clone().(*object.Cluster)
		c.Format = object.CurrentFormat
		tx.Update(c)
		spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "a", Labels: map[string]string{"skep.gpus": "all", "skep.shm-size": "1m"}}
		object.FillMode(&spec.Mode)
		store.GrantOptions(tx, store.CreateService(tx, spec, nil))
	})
	for _, step := range []struct {
		name, query, image, gpus string
		applies                  bool
	}{
		{name: "another image", image: "b", gpus: "all"},
		{name: "another value", image: "b", gpus: "1", applies: true},
		{name: "the same again", image: "b", gpus: "1", applies: true},
		{name: "another image again", image: "c", gpus: "1", applies: true},
		{name: "no GPU", image: "c", gpus: "0"},
		{name: "a rollback", query: "&rollback=previous", image: "c", applies: true},
	} {
		o := slices.Collect(m.store.Snapshot().Services.All())[0]
		body := fmt.Sprintf(`{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":%q,"Labels":{"skep.shm-size":"1m","skep.gpus":%q}}}}`, step.image, step.gpus)
		status, text := n.call(t, fmt.Sprintf("POST /services/%s/update?version=%d%s", o.ID, o.Version.Index, step.query), body)
		s := m.store.Snapshot()
		o, _ = s.Services.Get(o.ID)
		rev := s.Revision(o.ID, o.SpecVersion)
		isWarned := strings.Contains(text, "add them again: skep.gpus")
		if status != http.StatusOK || rev.Devices != step.applies || isWarned != (step.gpus == "all") || step.applies && object.Needs(rev) != object.BaseFormat {
			t.Fatalf("%s: %d %s, devices %t", step.name, status, text, rev.Devices)
		}
	}
}
