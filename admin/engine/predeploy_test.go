package engine_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"skep/admin"
	"skep/admin/engine"
	"skep/store"
	"skep/store/object"
)

func TestOperator_APreDeployCommandIsCheckedLikeTheTask(t *testing.T) {
	const scale = `{"Mode":{"Replicated":{"Replicas":3}}}`
	for name, tt := range map[string]struct {
		change    string
		unchecked bool // the label was stored without a check
		want      int
	}{
		"a scale":                       {change: scale, want: http.StatusOK},
		"another command":               {change: `{"Labels":{"skep.pre-deploy":"other"}}`, want: http.StatusForbidden},
		"unchecked, a scale":            {change: scale, unchecked: true, want: http.StatusOK},
		"unchecked, another endpoint":   {change: `{"EndpointSpec":{"Mode":"dnsrr"}}`, unchecked: true, want: http.StatusForbidden},
		"unchecked, another dependency": {change: `{"Labels":{"skep.pre-deploy":"migrate","skep.after":"db"}}`, unchecked: true, want: http.StatusForbidden},
	} {
		m := initialised(t)
		n := newNodeWith(t, func(c *engine.Config) { c.Swarm = m.membership })
		m.store.Write(t, func(tx *store.Tx) {
			c := tx.Base().Cluster().Clone().(*object.Cluster)
			c.Format = object.CurrentFormat
			tx.Update(c)
		})
		service := func() *object.Service { return object.Copy(slices.Collect(m.store.Snapshot().Services.All())[0]) }
		body := merged(t, ordinaryService, `{"Name":"web","Labels":{"skep.pre-deploy":"migrate"},
			"TaskTemplate":{"ContainerSpec":{"Mounts":[{"Type":"bind","Source":"/srv","Target":"/d"}]}}}`)
		n.role = admin.Admin
		if status, text := n.call(t, "POST /services/create", body); status != http.StatusCreated {
			t.Fatalf("%s: create: %d %s", name, status, text)
		}
		if o := service(); tt.unchecked {
			o.Order = nil
			m.store.Write(t, func(tx *store.Tx) { tx.Update(o) })
		}
		n.role = admin.Operator
		status, text := n.call(t, fmt.Sprintf("POST /services/%s/update?version=%d", service().ID, service().Version.Index), merged(t, body, tt.change))
		if status != tt.want || (service().Order == nil) != tt.unchecked {
			t.Errorf("%s: %d %s, with the order %v", name, status, text, service().Order)
		}
	}
}
