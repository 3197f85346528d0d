package engine_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"skep/admin"
	"skep/admin/engine"
)

func TestOperator_ServiceTellsNodesWhoChoseItsWork(t *testing.T) {
	scaled := merged(t, mounting(t, "data"), `{"Mode":{"Replicated":{"Replicas":0}}}`)
	steps := []struct {
		name        string
		role        admin.Role
		query, body string
		want        bool
	}{
		{"an operator creates it", admin.Operator, "", mounting(t, "data"), true},
		{"an admin scales it", admin.Admin, "", scaled, true},
		{"an admin changes it", admin.Admin, "", mounting(t, "other"), false},
		{"an admin returns to the operator's", admin.Admin, "&rollback=previous", scaled, true},
		{"an operator returns to the admin's", admin.Operator, "&rollback=previous", scaled, true},
		{"an admin changes it again", admin.Admin, "", mounting(t, "data"), false},
		{"an operator scales it", admin.Operator, "", scaled, false},
		{"an operator changes it", admin.Operator, "", mounting(t, "other"), true},
		{"it has no volume", admin.Operator, "", ordinaryService, false},
	}
	m := initialised(t)
	n := newNodeWith(t, func(c *engine.Config) { c.Swarm = m.membership })
	request := "POST /services/create?"
	for _, step := range steps {
		n.role = step.role
		body := merged(t, step.body, `{"Name":"web"}`)
		if status, text := n.call(t, request+step.query, body); status > http.StatusCreated {
			t.Fatalf("%s: %d %s", step.name, status, text)
		}
		s := m.store.Snapshot()
		o := slices.Collect(s.Services.All())[0]
		if got := s.Revision(o.ID, o.SpecVersion).Restricted; got != step.want {
			t.Errorf("%s: restricted is %t", step.name, got)
		}
		request = fmt.Sprintf("POST /services/%s/update?version=%d", o.ID, o.Version.Index)
	}
}
