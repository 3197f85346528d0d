package engine_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"skep/admin"
	"skep/admin/engine"
	"skep/store"
	"skep/store/object"
)

func TestOperator_GetsNoHostByAnAdminsObject(t *testing.T) {
	m := initialised(t)
	n := newNodeWith(t, func(c *engine.Config) { c.Swarm = m.membership })
	n.call(t, "POST /volumes/create", `{"Name":"disk","DriverOpts":{"device":"/srv","o":"bind","type":"none"}}`)
	n.call(t, "POST /containers/create?name=agent", `{"Image":"base"}`)
	n.role = admin.Operator
	for _, tt := range []struct {
		request, body string
		want          int
	}{
		{"POST /containers/create", `{"Image":"base","HostConfig":{"NetworkMode":"container:agent"}}`, 403},
		{"POST /containers/create", `{"Image":"base","HostConfig":{"Binds":["disk:/d"]}}`, 403},
		{"POST /containers/agent/update", `{"Devices":[{"PathOnHost":"/dev/null"}]}`, 403},
		{"POST /networks/host/connect", `{"Container":"agent"}`, 403},
		{"POST /build?networkmode=container:agent", "", 403},
		{"POST /services/create", mounting(t, "disk"), 403},
		{"POST /services/create", mounting(t, "data"), 201},
	} {
		status, text := n.call(t, tt.request, tt.body)
		if status != tt.want || status == http.StatusForbidden && !strings.Contains(text, "gives access to the host") {
			t.Errorf("%s %s: got %d %s, want %d", tt.request, tt.body, status, text, tt.want)
		}
	}
}

func TestOperator_AttachesOnlyToANewContainerOfAnOperator(t *testing.T) {
	n := newNode(t)
	const sleeper = `{"Image":"base","Cmd":["sleep"]}`
	n.call(t, "POST /containers/create?name=theirs", sleeper)
	n.role = admin.Operator
	n.call(t, "POST /containers/create?name=own", sleeper)
	expect := func(request string, want int) {
		t.Helper()
		if status, text := n.call(t, request, ""); status != want {
			t.Errorf("%s as %s: got %d %s, want %d", request, n.role, status, text, want)
		}
	}
	expect("POST /containers/theirs/attach?stdout=1", 403)
	expect("POST /containers/theirs/resize?h=1&w=1", 403)
	expect("POST /containers/own/attach?stdout=1", 200)
	expect("POST /containers/own/start", 204)
	expect("POST /containers/own/attach?stdout=1", 403)
	expect("POST /containers/own/resize?h=1&w=1", 200)
	n.role = admin.Viewer
	expect("POST /containers/own/resize?h=1&w=1", 403)
}

func TestOperator_CannotNameAGuardedVolumeOfAnotherNode(t *testing.T) {
	p := newPair(t)
	p.members.store.Write(t, func(tx *store.Tx) {
		worker := tx.Base().Get(object.KindNode, p.task.NodeID).Clone().(*object.Node)
		worker.Description.Engine.Labels = object.WithFormat(nil)
		tx.Update(worker)
	})
	p.far.call(t, "POST /volumes/create", `{"Name":"disk","DriverOpts":{"device":"/srv","o":"bind","type":"none"}}`)
	p.near.role = admin.Operator
	expect := func(body string, want int, text string) {
		t.Helper()
		if status, got := p.near.call(t, "POST /services/create", body); status != want || !strings.Contains(got, text) {
			t.Errorf("%s: got %d %s, want %d %s", body, status, got, want, text)
		}
	}
	expect(mounting(t, "disk"), 403, "volume disk, which has mount options")
	expect(mounting(t, "data"), 201, "")
	p.refuse(errors.New("no route"))
	expect(mounting(t, "data"), 503, "has mount options on node w1")
	expect(ordinaryService, 201, "")
}

// mounting returns a service with a volume.
func mounting(t *testing.T, volume string) string {
	t.Helper()
	return merged(t, ordinaryService, `{"TaskTemplate":{"ContainerSpec":{"Mounts":[{"Type":"volume","Source":"`+volume+`","Target":"/d"}]}}}`)
}
