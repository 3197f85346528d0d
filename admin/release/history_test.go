package release

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// historyOf returns releases from 1. "ok" has succeeded and "bad" has failed; "ok<2" is a rollback to 2.
func historyOf(text string) (history []*object.Release) {
	for i, word := range strings.Fields(text) {
		outcome, origin, _ := strings.Cut(word, "<")
		r := &object.Release{Number: uint64(i + 1), Outcome: map[string]object.Outcome{"ok": object.Succeeded, "bad": object.Failed, "new": object.Deploying}[outcome]}
		_, _ = fmt.Sscan(origin, &r.Origin)
		r.Steps = succeeded(0, specOf("web", fmt.Sprint(cmp.Or(r.Origin, r.Number)))).Steps
		history = append(history, r)
	}
	return history
}

func TestPrevious_IsTheLastThatWorkedBeforeThePresent(t *testing.T) {
	for text, want := range map[string]uint64{
		"": 0, "ok": 0, "bad bad": 0, "ok ok": 1, "ok ok bad bad": 2, "ok new": 1,
		"ok ok bad ok<2": 1, "ok bad ok<1": 0, "ok ok bad bad<2": 2, "ok ok ok<1 bad": 3, "ok ok bad<1": 1, "ok ok ok new<2": 2,
	} {
		got := uint64(0)
		if r := Previous(historyOf(text), State{}); r != nil {
			got = r.Number
		}
		if got != want {
			t.Errorf("%s: got %d, want %d", text, got, want)
		}
	}
}

func TestExpired_SparesTheWayBack(t *testing.T) {
	got := Expired(historyOf("ok ok bad" + strings.Repeat(" bad", Kept)))
	if len(got) != 2 || got[0].Number != 1 || got[1].Number != 3 {
		t.Errorf("%d have expired: %+v", len(got), got)
	}
}

func TestByHand_TellsAUsersChangeFromTheSwarmsOwn(t *testing.T) {
	one, two := specOf("web", "1"), specOf("web", "2")
	failed := plan(nil, stateOf(one), two).Release
	failed.Outcome, failed.Steps[0].Sent, failed.Steps[0].Fails = object.Failed, true, true
	rolledBack := func() State {
		now := stateOf(one)
		now.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted}
		return now
	}
	for name, tt := range map[string]struct {
		last             *object.Release
		now              State
		want             string
		lingers, isFound bool
	}{
		"nothing":                {last: succeeded(1, one), now: stateOf(one)},
		"an update":              {last: succeeded(1, one), now: stateOf(two), want: "update s_web", isFound: true},
		"other services":         {last: succeeded(1, one), now: stateOf(specOf("db", "1")), want: "create s_db, remove s_web"},
		"the swarm's rollback":   {last: failed, now: rolledBack(), lingers: true},
		"a failure that is over": {last: failed, now: stateOf(two), isFound: true},
	} {
		var got []string
		for _, change := range ByHand(tt.last, tt.now) {
			got = append(got, change.Action+" "+change.Name)
		}
		found := AsFound(tt.last, &object.Release{Stack: "s"}, tt.now, time.Now())
		if strings.Join(got, ", ") != tt.want || (found != nil) != tt.isFound || Lingers(tt.last, tt.now) != tt.lingers {
			t.Errorf("%s: got %q, a record %v, lingering %v", name, got, found != nil, Lingers(tt.last, tt.now))
		}
	}
}

func TestAsFound_IsAWayBackOnlyIfItRuns(t *testing.T) {
	now := stateOf(specOf("web", "1"))
	if got := AsFound(nil, &object.Release{Stack: "s"}, now, time.Now()).Outcome; got != object.Succeeded {
		t.Errorf("a stack that runs: %s", got)
	}
	now.setTasks("s_web", "failed", "ready")
	if got := AsFound(nil, &object.Release{Stack: "s"}, now, time.Now()).Outcome; got == object.Succeeded {
		t.Errorf("a stack that fails: %s", got)
	}
}

func TestPrevious_IsTheLastReleaseAfterAnotherVersionByHand(t *testing.T) {
	history := []*object.Release{succeeded(1, specOf("web", "1")), succeeded(2, specOf("web", "2"))}
	scaled := specOf("web", "2", func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(5))} })
	if image, scale := Previous(history, stateOf(specOf("web", "3"))), Previous(history, stateOf(scaled)); image.Number != 2 || scale.Number != 1 {
		t.Errorf("after another image: %d; after a scale: %d", image.Number, scale.Number)
	}
}

func TestWhole_HasTheServicesThatRanOn(t *testing.T) {
	first := succeeded(1, specOf("db", "1"), specOf("web", "1"))
	second := plan(first, stateOf(specOf("db", "1"), specOf("web", "1")), specOf("db", "1")).Release
	second.Number = 2
	whole := Whole(second, []*object.Release{first, second, succeeded(3, specOf("web", "3"))})
	if imageOf(whole.Step("s_web").Spec) != "1" || second.Step("s_web").Spec != nil {
		t.Errorf("got %+v", whole.Steps)
	}
}

func TestExpired_RepeatedFailuresPushNoOtherReleaseOut(t *testing.T) {
	history := historyOf("ok ok bad" + strings.Repeat(" bad", Kept-2))
	for _, r := range history[3:] {
		r.Retry = true
	}
	if got := Expired(history); len(got) != 1 || got[0].Number != 4 {
		t.Errorf("%d have expired, first %+v", len(got), got[0])
	}
}

func TestExpired_SparesADeployWhileARollbackToItIsKept(t *testing.T) {
	for later, want := range map[int]string{Kept - 1: "[2]", Kept: "[1 2 3]"} {
		history := historyOf("ok ok ok<1" + strings.Repeat(" ok", later))
		for _, r := range history {
			r.By = "admin"
		}
		var got []uint64
		for _, r := range Expired(history) {
			got = append(got, r.Number)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%d releases after the rollback, %v have expired, want %s", later, got, want)
		}
	}
}

func TestPrevious_IsNotWhatAFailedRollbackHasLeft(t *testing.T) {
	history := historyOf("ok ok bad<1 ok<1 bad<1")
	for _, r := range history {
		r.Role = "admin"
	}
	history[3].Role = "" // it is only recorded
	if got := Previous(history, State{}); got != history[0] {
		t.Errorf("got %+v, want release 1", got)
	}
}

func TestDoubt_OfADeployThatHasOutlivedTheReleasesAfterIt(t *testing.T) {
	for origin, want := range map[int]bool{4: true, 5: false} {
		history := historyOf(strings.Repeat("ok ", Kept-1) + fmt.Sprint("ok<1 ok ok ok<", origin))
		for _, r := range history {
			r.By, r.Role = "admin", "admin"
		}
		history = slices.Delete(history, 1, 3) // release 1 has stayed for the rollback to it
		again := *history[len(history)-1]
		again.Number, again.Origin = again.Number+1, 0
		for _, kept := range [][]*object.Release{history, append(history, &again)} {
			if target, doubt := RollbackTarget(State{History: kept}); (doubt != "") != want {
				t.Errorf("from release %d back to %d, with %d kept: the doubt is %q", origin, target.Number, len(kept), doubt)
			}
		}
	}
}

func TestPrevious_AfterADeployOfWhatARollbackHasBrought(t *testing.T) {
	for name, tt := range map[string]struct {
		history, images string
		want            uint64
	}{
		"the file is changed back":   {"ok ok ok ok<2 ok", "a b c b b", 1},
		"twice":                      {"ok ok ok ok<2 ok ok", "a b c b b b", 1},
		"nothing came before":        {"ok ok ok<1 ok", "a b a a", 0},
		"a rollback to that deploy":  {"ok ok ok ok<2 ok ok ok<5", "a b c b b d b", 1},
		"another deploy in between":  {"ok ok ok ok<2 ok ok", "a b c b d b", 5},
		"that deploy fails":          {"ok ok ok ok<2 bad", "a b c b b", 4},
		"the rollback got half way":  {"ok ok ok bad<2 ok", "a b c half half", 2},
		"the rollback got nowhere":   {"ok ok ok bad<1 ok", "a b c c c", 2},
		"the deploy has finished it": {"ok ok ok bad<2 ok", "a b c b b", 1},
	} {
		history := historyOf(tt.history)
		for i, image := range strings.Fields(tt.images) {
			history[i].Role, history[i].Steps = "admin", succeeded(0, specOf("web", image)).Steps
		}
		if got := cmp.Or(Previous(history, State{}), &object.Release{}).Number; got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

func TestExpired_RepeatsOfAFailingRollbackPushOutNoDeploy(t *testing.T) {
	history := historyOf("ok ok ok ok " + strings.Repeat("bad<3 ok<3 ", 6))
	for _, r := range history {
		if isRecord := r.IsRollback() && r.Outcome == object.Succeeded; !isRecord {
			r.By, r.Role = "admin", "admin"
		}
	}
	expired := Expired(history)
	if len(expired) != len(history)-Kept || slices.ContainsFunc(expired, func(r *object.Release) bool { return !r.IsRollback() }) {
		t.Errorf("%d releases expire, starting with %d", len(expired), expired[0].Number)
	}
}
