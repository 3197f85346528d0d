package swarmstate_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
)

func TestShownSpec_FillsTheChoicesOfSectionsThatAreThere(t *testing.T) {
	decode := func(text string) (spec swarm.ServiceSpec) {
		t.Helper()
		if err := json.Unmarshal([]byte(`{"Labels":{},`+text+`}`), &spec); err != nil {
			t.Fatal(err)
		}
		return spec
	}
	const chosen = `"UpdateConfig":{"Order":"start-first","FailureAction":"rollback"},"TaskTemplate":{"RestartPolicy":{"Condition":"none","MaxAttempts":2}},
		"EndpointSpec":{"Mode":"dnsrr","Ports":[{"Protocol":"udp","PublishMode":"host"}]}`
	for sent, want := range map[string]string{
		`"Name":"web"`:                        `"Name":"web"`,
		`"UpdateConfig":{}`:                   `"UpdateConfig":{"Order":"stop-first","FailureAction":"pause"}`,
		`"RollbackConfig":{}`:                 `"RollbackConfig":{"Order":"stop-first","FailureAction":"pause"}`,
		`"TaskTemplate":{"RestartPolicy":{}}`: `"TaskTemplate":{"RestartPolicy":{"Condition":"any","MaxAttempts":0}}`,
		`"EndpointSpec":{"Ports":[{}]}`:       `"EndpointSpec":{"Mode":"vip","Ports":[{"Protocol":"tcp","PublishMode":"ingress"}]}`,
		chosen:                                chosen,
	} {
		stored := decode(sent)
		shown := swarmstate.ShownSpec(stored)
		if !reflect.DeepEqual(shown, decode(want)) {
			t.Errorf("%s is shown as %+v, want %s", sent, shown, want)
		}
		if !reflect.DeepEqual(stored, decode(sent)) {
			t.Errorf("%s: the stored spec was changed", sent)
		}
		if !swarmstate.SameWork(stored.TaskTemplate, stored.EndpointSpec, shown) {
			t.Errorf("%s: a client that sends it back changes the tasks", sent)
		}
	}
}
