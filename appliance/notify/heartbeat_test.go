package notify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
)

func (w *world) addHeartbeat(name string) {
	n, err := newNotifier(api.NewNotifier{Name: name, Format: formatHeartbeat, URL: fmt.Sprintf("http://%s/sesame", name)})
	if err != nil {
		w.t.Fatal(err)
	}
	n.ID = name
	w.store.Write(w.t, func(tx *store.Tx) { tx.Create(n) })
}

func TestRun_AHeartbeatIsSentByTheLeaderWhileAllIsWell(t *testing.T) {
	inWorld(t, func(w *world) {
		w.even.Store(true)
		w.addHeartbeat("monitor")
		index := w.store.Snapshot().Index
		w.expect(11*time.Second, "monitor", "m1: all is well")
		if n := len(w.pass(time.Hour, "monitor")); n != 60 || w.store.Snapshot().Index != index {
			t.Errorf("%d pings in an hour, and %d writes", n, w.store.Snapshot().Index-index)
		}
		w.broken.Store(true)
		w.expect(time.Hour, "monitor")
		w.leader.Store("m2")
		w.expect(time.Hour, "monitor")
		w.broken.Store(false)
		w.expect(6*time.Second, "monitor", "m2: all is well")
		w.leader.Store("")
		w.expect(time.Hour, "monitor")
		w.leader.Store("m1")
		w.expect(16*time.Second, "monitor", "m1: all is well")
	})
}

func TestRun_AProblemThatComesAndGoesHoldsTheHeartbeatBack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.addHeartbeat("monitor")
		for round := range 10 {
			w.broken.Store(true)
			w.pass(10*time.Second, "monitor")
			w.broken.Store(false)
			if got := w.pass(2*time.Minute, "monitor"); round >= manyVisits-1 && len(got) > 0 {
				t.Fatalf("round %d: %q", round, got)
			}
		}
		if len(w.pass(5*time.Minute, "monitor")) == 0 {
			t.Error("no ping after its end")
		}
	})
}

func TestRun_AFailingHeartbeatIsPostedAndHoldsNoneBack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.hangs.Store(true)
		w.addHeartbeat("bad")
		w.addHeartbeat("only-get")
		w.add("good")
		w.expect(3*time.Minute, "good", "m1: 1 new problem")
		w.pass(0, "only-get")
		w.expect(time.Minute, "only-get", "GET")
		if text := fmt.Sprint(problems.Find(w.facts(t.Context()))); !strings.Contains(text, "notifier bad") || strings.Contains(text, "sesame") {
			t.Errorf("the problems are %s", text)
		}
		w.hangs.Store(false)
		w.expect(3*time.Minute, "good", "m1: 1 resolved")
	})
}

func TestRun_AnAcknowledgedWarningIsNotPostedAndHoldsNoHeartbeatBack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.warns.Store(true)
		w.addHeartbeat("monitor")
		w.add("chat")
		w.expect(30*time.Second, "monitor")
		c := object.Copy(w.store.Snapshot().Cluster())
		var err error
		c.Acknowledged, _, err = problems.Acknowledge(nil, problems.All(w.facts(t.Context())), problems.AcknowledgeRequest{Problem: "gossip-off", For: time.Hour}, "ann", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		w.store.Write(t, func(tx *store.Tx) { tx.Update(c) })
		w.expect(6*time.Second, "monitor", "m1: all is well")
		w.expect(59*time.Minute, "chat")
		w.expect(2*time.Minute, "chat", "m1: 1 new problem")
		w.pass(0, "monitor")
		w.expect(time.Hour, "monitor")
	})
}

func TestNewNotifier_RefusesAWrongHeartbeat(t *testing.T) {
	const url = "https://monitor.test/sesame"
	for want, req := range map[string]api.NewNotifier{
		"invalid URL":             {Format: formatHeartbeat, URL: "https://monitor.test:70000/sesame"},
		"must be from 10s to 24h": {Format: formatHeartbeat, URL: url, Interval: time.Second},
		"cannot have a template":  {Format: formatHeartbeat, URL: url, Template: "{}"},
		"only for a heartbeat":    {URL: url, Interval: time.Minute},
	} {
		if _, err := newNotifier(req); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "sesame") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRun_TheShortestHeartbeatKeepsItsInterval(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Notifier{ID: "monitor", Name: "monitor", Format: formatHeartbeat, URL: "http://monitor/", Heartbeat: int64(minBeat)})
		})
		w.pass(settling+time.Second, "monitor")
		for range 6 {
			w.expect(minBeat, "monitor", "m1: all is well")
		}
	})
}
