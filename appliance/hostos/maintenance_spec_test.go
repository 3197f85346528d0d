package hostos

import (
	"reflect"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

func TestMaintenance_GivesANodeBackWhatItHad(t *testing.T) {
	node := func(a swarm.NodeAvailability, labels map[string]string) swarm.NodeSpec {
		return swarm.NodeSpec{Availability: a, Annotations: swarm.Annotations{Labels: labels}}
	}
	const active, pause, drain = swarm.NodeAvailabilityActive, swarm.NodeAvailabilityPause, swarm.NodeAvailabilityDrain
	zone := map[string]string{"zone": "a"}
	for _, before := range []swarm.NodeSpec{node(active, zone), node(pause, map[string]string{})} {
		during, changed := outOfService(before, true)
		if !changed || during.Availability != drain || during.Labels[labelspec.Maintenance] != string(before.Availability) {
			t.Errorf("%v: drained as %v", before, during)
		}
		if again, changed := outOfService(during, true); changed {
			t.Errorf("%v: a second restart forgets it: %v", before, again)
		}
		if after, changed := backInService(during); !changed || !reflect.DeepEqual(after, before) {
			t.Errorf("got back %v, had %v", after, before)
		}
	}
	if zone[labelspec.Maintenance] != "" {
		t.Error("changed the labels of the stored node")
	}
	for name, spec := range map[string]swarm.NodeSpec{"a drained node": node(drain, nil), "a node that was not asked for": node(active, zone)} {
		if after, changed := backInService(spec); changed {
			t.Errorf("%s became %v", name, after)
		}
	}
	if _, changed := outOfService(node(active, nil), false); changed {
		t.Error("drained the only node")
	}
	chosen := node(pause, map[string]string{labelspec.Maintenance: "active"})
	if after, _ := backInService(chosen); after.Availability != pause {
		t.Errorf("what an operator chose meanwhile became %s", after.Availability)
	}
}
