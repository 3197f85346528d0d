package nodefile_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"skep/admin/api"
)

func TestTrial_IsInEffectAtOnceAndStoredWhenConfirmed(t *testing.T) {
	with(t, first, func(r *rig) {
		plan := r.try(r.text(atOnce))
		if len(plan.Changes) != 1 || plan.Changes[0] != (api.KeyChange{Key: "log.level", Effect: api.EffectAtOnce}) {
			t.Errorf("the plan is %+v", plan)
		}
		r.runsWith(atOnce)
		r.holds("swarm.yaml", first)
		_, err := r.post(r.text(restarting))
		r.fails(err, "is on trial")
		r.fails(r.confirm("another"), "no such change")
		r.check(r.confirm(plan.Trial.ID))
		r.pass(time.Hour)
		r.runsWith(atOnce)
		r.holds("swarm.yaml", atOnce)
		r.check(r.file.AwaitKept(t.Context()))
	})
}

func TestTrial_EndsWithoutAConfirmation(t *testing.T) {
	with(t, first, func(r *rig) {
		plan := r.try(r.text(atOnce))
		r.pass(api.MaxTrial - time.Second)
		r.runsWith(atOnce)
		r.pass(time.Second)
		r.tookBack("it was not confirmed")
		r.fails(r.confirm(plan.Trial.ID), "no such change")
	})
}

func TestTrial_EndsIfTheNodeCannotFollow(t *testing.T) {
	with(t, first, func(r *rig) {
		r.set(faults{configure: errors.New("no such setting")})
		r.try(r.text(atOnce))
		r.tookBack("no such setting")
	})
}

func TestTrial_WithARestartIsKeptOnceTheNodeIsBackInItsSwarm(t *testing.T) {
	with(t, first, func(r *rig) {
		plan := r.try(r.text(restarting))
		r.fails(r.confirm(""), "not in effect yet")
		r.set(faults{healthy: errors.New("no leader")})
		r.restarts()
		r.runsWith(restarting)
		r.fails(r.confirm(plan.Trial.ID), "no leader")
		r.set(faults{address: errors.New("it lacks its address")})
		r.fails(r.confirm(plan.Trial.ID), "it lacks its address")
		r.holds("swarm.yaml", first)
		r.set(faults{})
		r.check(r.confirm(plan.Trial.ID))
		r.start()
		r.runsWith(restarting)
	})
}

func TestTrial_WithARestartIsTakenBack(t *testing.T) {
	for reason, end := range map[string]func(*rig){
		"it was not confirmed": func(r *rig) {
			r.restarts()
			r.pass(api.MaxTrial - time.Second) // the restart counts
			r.restarts()
		},
		"the port is taken": func(r *rig) {
			r.set(faults{flawed: errors.New("the port is taken")})
			r.restarts()
			r.restarts()
		},
		"the node exited with this node file: two cards": func(r *rig) {
			r.restarts()
			r.fails(r.file.Failed(errors.New("two cards")), "is restarting")
			r.start()
		},
	} {
		with(t, first, func(r *rig) {
			r.try(r.text(restarting))
			end(r)
			r.tookBack(reason)
		})
	}
}

func TestTrial_EndsWithACrash(t *testing.T) {
	for _, text := range []string{atOnce, restarting} {
		with(t, first, func(r *rig) {
			if r.try(r.text(text)); text == restarting {
				r.restarts()
			}
			r.start()
			r.tookBack("")
		})
	}
}

func TestTrial_EndsIfItCannotBeHandedOver(t *testing.T) {
	with(t, first, func(r *rig) {
		r.block("run/handover")
		r.try(r.text(restarting))
		r.tookBack("handover")
	})
}

func TestTrial_ReadsItsFilesFromTheRunDirectory(t *testing.T) {
	// The second path has more dots than directories.
	for _, path := range []string{"DIR/key", "/../../../../../../../../../../../..DIR/key"} {
		with(t, first, func(r *rig) {
			r.write("key", "old")
			c := r.text("os: {update_key: " + path + "}\n")
			c.Files = map[string][]byte{"key": []byte("new")}
			r.try(c)
			staged := r.config().Files()[0]
			if got, _ := os.ReadFile(staged); string(got) != "new" {
				t.Errorf("%s has %q", staged, got)
			}
			r.pass(api.MaxTrial)
			r.holds("key", "old")
			if _, err := os.Stat(staged); err == nil {
				t.Errorf("%s is left", staged)
			}
		})
	}
}
