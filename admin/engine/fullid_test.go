package engine_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"

	"skep/admin/engine"
)

// In each case a second object has the ID of the first as its name.
func TestFullID_ComesBeforeAName(t *testing.T) {
	for kind, spec := range map[string]string{
		"services": `"TaskTemplate":{"ContainerSpec":{"Image":"busybox"}}`,
		"secrets":  `"Data":"eA=="`,
		"configs":  `"Data":"eA=="`,
		"networks": `"Driver":"overlay"`,
	} {
		t.Run(kind, func(t *testing.T) {
			m := initialised(t)
			var first, second, got struct{ ID string }
			m.ok(t, "POST", "/"+kind+"/create", fmt.Sprintf(`{"Name":"first",%s}`, spec), &first)
			m.ok(t, "POST", "/"+kind+"/create", fmt.Sprintf(`{"Name":%q,%s}`, first.ID, spec), &second)
			path := "/" + kind + "/" + first.ID
			if m.ok(t, "GET", path, "", &got); got != first {
				t.Errorf("inspected %s, want %s", got, first)
			}
			m.ok(t, "DELETE", path, "", nil)
			if m.ok(t, "GET", path, "", &got); got != second {
				t.Errorf("%s is left, want %s", got, second)
			}
		})
	}
}

// namesakes are two networks of a node. The one that is listed first has the ID of the other as its name.
type namesakes struct{ localNetworks }

func (namesakes) List(context.Context) ([]network.Inspect, error) {
	return []network.Inspect{
		{Network: network.Network{ID: "id-of-second", Name: "id-of-first", Scope: "local"}},
		{Network: network.Network{ID: "id-of-first", Name: "first", Scope: "local"}},
	}, nil
}

// The fakes refuse every change, and say in their error what they were asked.
func TestFullID_ComesBeforeANameOnOneNode(t *testing.T) {
	n := newNodeWith(t, func(c *engine.Config) { c.Networks, c.Containers = namesakes{}, someContainers{} })
	const connect = `{"Container":"box","EndpointConfig":{}}`
	for _, tt := range []struct{ request, body, want string }{
		{"GET /networks/id-of-first", "", `"Name":"first"`},
		{"DELETE /networks/id-of-first", "", "network id-of-first has"},
		{"POST /networks/id-of-first/connect", connect, "box goes to first "},
		{"POST /networks/id-of-second/connect", connect, "box goes to id-of-second "},
	} {
		if _, text := n.call(t, tt.request, tt.body); !strings.Contains(text, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.request, text, tt.want)
		}
	}
}
