package membership_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/needs"
)

// TestReplica_ThatLostItsDiskComesBackAsAnother: one that forgot what it voted
// and stored would break the promises that it made under its name.
func TestReplica_ThatLostItsDiskComesBackAsAnother(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	m1, m2, m3 := w.add("m1"), w.add("m2"), w.add("m3")
	m1.init()
	m2.join(m1.tokens().Manager, m1)
	m3.join(m1.tokens().Manager, m1)
	if n := m3.Voters(); n != 3 {
		t.Errorf("%d managers vote when the third has joined", n)
	}
	formed := m1.sees("m1 manager ready reachable leader", "m2 manager ready reachable", "m3 manager ready reachable")
	w.until("formed", formed)
	for name, lose := range map[string]func(dir string) error{
		"gone":    os.RemoveAll,
		"damaged": func(dir string) error { return os.Remove(filepath.Join(dir, "raft.db")) },
	} {
		t.Run(name, func(t *testing.T) {
			before := m3.keys.State().RaftID
			dir := filepath.Join(m3.dir, "raft", before)
			m3.shut() // which writes a snapshot
			if err := lose(dir); err != nil {
				t.Fatal(err)
			}
			m3.start()
			w.until("it is another", func() bool {
				now := m3.keys.State().RaftID
				replicas := m1.Replicas()
				return now != "" && now != before && slices.Contains(replicas, now) && !slices.Contains(replicas, before)
			})
			w.until("back", formed)
			w.until("with its vote", func() bool { return m1.Voters() == 3 })
			if left, _ := os.ReadDir(filepath.Join(m3.dir, "raft")); len(left) != 1 {
				t.Errorf("it has %v", left)
			}
		})
	}
	t.Run("the only manager's", func(t *testing.T) {
		alone := w.add("alone")
		alone.init()
		dir := filepath.Join(alone.dir, "raft", alone.keys.State().RaftID)
		alone.shut()
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		alone.start()
		w.until("it says so", func() bool {
			return strings.Contains(alone.Info(t.Context()).Error, "the swarm's state is missing from "+dir)
		})
		if err := alone.Leave(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		alone.join(m1.tokens().Worker, m1)
	})
}

func TestReplica_OfTheLastManagerIsKeptAndRecovered(t *testing.T) {
	w := &world{T: t}
	m1, m2 := w.add("m1"), w.add("m2")
	m1.init()
	m2.join(m1.tokens().Manager, m1)
	tokens, id := m1.tokens(), m1.keys.State().RaftID
	m2.shut()
	m1.shut()
	dir := filepath.Join(m1.dir, "raft", id)
	snapshots, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
	for _, path := range append(snapshots, filepath.Join(dir, "raft.db")) {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		clear(b[:min(len(b), 8192)])
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m1.start()
	w.until("it names the way out", func() bool { return strings.Contains(m1.Info(t.Context()).Error, "--force-new-cluster") })
	if now := m1.keys.State().RaftID; now != id {
		t.Errorf("its Raft ID is %q, and was %q", now, id)
	}
	if _, err := m1.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true}); err != nil {
		t.Fatal(err)
	}
	m1.shut()
	m1.start()
	if m1.tokens() != tokens { // at once: the request waits for the start
		t.Error("it is another swarm")
	}
}
