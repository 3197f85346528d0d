package status_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/appliance/status"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestBoard_ShowsProblemsAndSilence(t *testing.T) {
	now, s := time.Unix(1e9, 0), storetest.New(t)
	s.Write(t, func(tx *store.Tx) {
		for _, id := range []string{"down", "full", "joined", "mute", "stopped", "well"} {
			n := &object.Node{StateSince: now.Add(-time.Hour).UnixNano()}
			n.ID, n.Status.State = id, swarm.NodeStateReady
			n.Description.Engine.Labels = object.WithFormat(nil)
			switch id {
			case "down":
				n.Status.State = swarm.NodeStateDown
			case "joined":
				n.StateSince = now.UnixNano()
			}
			tx.Create(n)
		}
	})
	var b status.Board
	full := []problems.Problem{{What: "the disk is full"}}
	b.Put(s.Snapshot(), "down", &status.Report{Problems: full}, now.Add(-time.Hour))
	b.Put(s.Snapshot(), "full", &status.Report{Problems: full}, now.Add(-time.Second))
	b.Put(s.Snapshot(), "stopped", &status.Report{}, now.Add(-time.Minute))
	b.Put(s.Snapshot(), "well", &status.Report{Problems: full}, now.Add(-time.Minute))
	b.Put(s.Snapshot(), "well", &status.Report{}, now)
	want := &status.ReportList{Nodes: []problems.Report{
		{NodeID: "down", Problems: full, Age: time.Hour, Outdated: true},
		{NodeID: "full", Problems: full, Age: time.Second},
		{NodeID: "mute", Outdated: true, Silent: true},
		{NodeID: "stopped", Age: time.Minute, Outdated: true, Silent: true},
	}}
	if diff := cmp.Diff(want, b.List(s.Snapshot(), now)); diff != "" {
		t.Error(diff)
	}
}

func TestReporter_SendsChangesAndNotesSolitude(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		session := status.Session{Member: true, Connected: true, Count: 1}
		var found []problems.Problem
		var refusal error
		var log strings.Builder
		sent := 0
		r := &status.Reporter{
			Session: func() status.Session {
				mu.Lock()
				defer mu.Unlock()
				return session
			},
			Find: func(context.Context) []problems.Problem {
				mu.Lock()
				defer mu.Unlock()
				return found
			},
			Send: func(context.Context, *status.Report) (*status.Receipt, error) {
				mu.Lock()
				defer mu.Unlock()
				sent++
				return &status.Receipt{Next: time.Minute}, refusal
			},
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = r.Run(ctx) })
		for _, step := range []struct {
			name   string
			change func()
			wait   time.Duration
			sent   int
		}{
			{"the first report", func() {}, 30 * time.Second, 1},
			{"a new problem", func() { found = []problems.Problem{{What: "x"}} }, 8 * time.Second, 1},
			{"a new session", func() { session.Count++ }, 8 * time.Second, 1},
			{"the interval is over", func() {}, time.Minute, 1},
			{"the leader refuses", func() { found, refusal = nil, errors.New("no") }, 8 * time.Second, 2},
			{"it accepts again", func() { refusal = nil }, 8 * time.Second, 1},
			{"no session", func() { session.Connected = false }, 20 * time.Second, 0},
		} {
			mu.Lock()
			step.change()
			if step.name != "the first report" {
				sent = 0
			}
			mu.Unlock()
			time.Sleep(step.wait)
			synctest.Wait()
			if sent != step.sent {
				t.Errorf("%s: %d reports, want %d", step.name, sent, step.sent)
			}
		}
		if alone := r.Alone(); alone < status.AloneAfter || !strings.Contains(log.String(), "cannot reach any manager") {
			t.Errorf("alone for %s; the log has %q", alone, &log)
		}
		cancel()
		running.Wait()
	})
}

func TestBoard_SendsAcknowledgementsInTheFormOfTheBaseLevel(t *testing.T) {
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) {
		n := &object.Node{}
		n.ID, n.Description.Hostname = "id", "w"
		tx.Create(n)
		stored := []object.Acknowledgement{{Key: "k", Node: "w", Code: "c", Wording: 2}}
		tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat, Acknowledged: stored})
	})
	got := new(status.Board).Put(s.Snapshot(), "id", &status.Report{}, time.Now()).Acknowledged
	if diff := cmp.Diff([]object.Acknowledgement{{Key: "k", Node: "w", Code: "c", What: "wording 2"}}, got); diff != "" {
		t.Error(diff)
	}
}
