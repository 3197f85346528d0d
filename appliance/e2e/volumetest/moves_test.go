package volumetest

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/exec/treesync/treetest"
	"skep/store/object"
)

const (
	recorderPort = 7000
	// recorder answers each number once it has synced it. When it is told to stop, it first runs $1,
	// and answers meanwhile.
	recorder = `printf '#!/bin/sh\nwhile read n; do echo $n >>/log/records && sync /log/records && echo $n; done\n' >/tmp/record
chmod +x /tmp/record
trap "$1; exit" TERM
nc -ll -p 7000 -e /tmp/record &
wait`
)

// record starts a service on a worker that keeps records in the volume log, and also mounts the
// volume bulk. It returns the ledger of a client that writes through the routing mesh.
func (r *rig) record(beforeStop string) *ledger {
	r.tb.Helper()
	workers := []*nodetest.Node{r.node("w1"), r.node("w2")}
	for _, n := range append(workers, r.manager) {
		n.CLI(r.tb, r.Docker).LoadBusybox()
	}
	r.docker().Run("service", "create", "--detach", "--name", "recorder", "--constraint", "node.role==worker", "--restart-delay", "100ms",
		"--publish", fmt.Sprintf("%d:%[1]d", recorderPort),
		"--mount", "src=log,dst=/log,volume-driver=skep,volume-opt=copies=1", "--mount", "src=bulk,dst=/bulk,volume-driver=skep,volume-opt=copies=1",
		"busybox", "sh", "-c", recorder, "sh", beforeStop)
	l := newLedger()
	repeat(r.tb, 10*time.Millisecond, func(ctx context.Context) {
		slices.Reverse(workers)
		if c, err := r.dial(ctx, workers[0], recorderPort); err == nil {
			defer c.Close()
			defer context.AfterFunc(ctx, func() { _ = c.Close() })()
			l.write(c, impatient{c}, "%d\n")
		}
	})
	l.awaitMore(r.tb)
	return l
}

// impatient is a connection whose reads fail after a second.
type impatient struct {
	conn interface {
		io.Reader
		SetReadDeadline(t time.Time) error
	}
}

func (i impatient) Read(p []byte) (int, error) {
	_ = i.conn.SetReadDeadline(time.Now().Add(time.Second))
	return i.conn.Read(p)
}

// checkRecords fails unless the recorder answers, and its volume has all that it ever acknowledged.
func (r *rig) checkRecords(l *ledger) {
	r.tb.Helper()
	dir := r.dir("log")
	l.awaitMore(r.tb)
	l.check(r.tb, loss{}, func() string {
		text, err := os.ReadFile(filepath.Join(dir, "records"))
		must(r.tb, err)
		return string(text)
	})
	if log, bulk := r.home("log"), r.home("bulk"); log != bulk {
		r.tb.Fatalf("the volumes of one task are on %s and %s", log.Name, bulk.Name)
	}
}

// steps are the steps of a move, in order. The last one follows the change of the home.
func steps() []object.MovePhase {
	return []object.MovePhase{object.MoveCopying, object.MoveCopied, object.MoveStopping, object.MoveSent, "activating"}
}

// awaitStep waits until the move of the volume log has reached a step, and returns the step that it
// saw. That is a later one if the test was too slow. The small volume stays in copied and in sent
// while the large one is under way.
func (r *rig) awaitStep(want object.MovePhase, to string) object.MovePhase {
	r.tb.Helper()
	var v api.Volume
	for end := time.Now().Add(nodetest.Timeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		switch v = r.volumes()["log"]; {
		case v.Home == to && v.Origin == "":
			return "done"
		case v.Home == to:
			return "activating"
		case v.Move != nil && slices.Index(steps(), v.Move.Phase) >= slices.Index(steps(), want):
			return v.Move.Phase
		}
	}
	r.tb.Fatalf("the move does not reach the step %s: %+v", want, v)
	return ""
}

func (r *rig) leader() (n *nodetest.Node) {
	r.tb.Helper()
	var name string
	if !nodetest.Eventually(func() bool {
		out, err := r.docker().Try("node", "ls", "--format", `{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}`)
		name = strings.TrimSpace(out)
		return err == nil && name != ""
	}) {
		r.tb.Fatal("the swarm has no leader")
	}
	return r.node(name)
}

// interruptMove begins a move, and harms the node that has a role in it at a step.
func (r *rig) interruptMove(role string, step object.MovePhase, harm func(*rig, *nodetest.Node)) {
	r.tb.Helper()
	source, leader := r.home("log"), r.leader()
	target := r.other("w", source)
	r.manager = r.other("m", leader)
	victim := map[string]*nodetest.Node{"source": source, "target": target, "leader": leader}[role]
	must(r.tb, os.WriteFile(filepath.Join(r.dir("bulk"), "early"), treetest.Bytes(uint64(time.Now().UnixNano()), 1<<20), 0o600))
	r.skep().Run("volume", "move", "--detach", "--rate", "2MB", "log", target.Name)
	seen := r.awaitStep(step, target.Name)
	harm(r, victim)
	victim.Start(r.tb)
	r.tb.Logf("%s: the %s, at %s (seen: %s); the home was %s, and is %s", time.Now().Format(time.TimeOnly), role, step, seen, source.Name, r.home("log").Name)
}

// kill ends a node's process. It starts again so soon that the move goes on, and status has nothing to name.
func (r *rig) kill(n *nodetest.Node) { n.Kill(r.tb) }

// cutPower keeps a machine off until the swarm has noticed, which gives up a move that needs it.
func (r *rig) cutPower(n *nodetest.Node) {
	n.PowerOff(r.tb)
	r.manager.AwaitNamed(r.tb, "node "+n.Name+" is down")
}

func TestMove_LosesNoSyncedRecord(t *testing.T) {
	for name, harm := range map[string]func(*rig, *nodetest.Node){"kill": (*rig).kill, "power": (*rig).cutPower} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.form("m1", "m2", "m3", "w1", "w2")
			l := r.record("dd if=/dev/urandom of=/bulk/late bs=1M count=32")
			for _, step := range steps() {
				for _, role := range []string{"source", "target", "leader"} {
					r.interruptMove(role, step, harm)
					r.checkRecords(l)
				}
			}
			r.skep().Run("volume", "move", "log", r.other("w", r.home("log")).Name) // ends the notice of a failed move
			r.checkRecords(l)
			if name == "power" {
				r.removeSetAside()
			}
			r.manager.AwaitWell(t)
		})
	}
}

// removeSetAside follows the hint for data that was set aside. A target can lose its power just after it has opened
// the volume. The leader has not heard of that, goes back to the source, and later sets the target's directory aside.
func (r *rig) removeSetAside() {
	r.tb.Helper()
	for _, worker := range []string{"w1", "w2"} {
		skep := r.node(worker).CLI(r.tb, r.binary)
		for name := range strings.FieldsSeq(skep.Run("volume", "ls", "-q", "-f", "name=.diverged-")) {
			r.tb.Logf("%s has set aside %s", worker, name)
			skep.Run("volume", "rm", name)
		}
	}
}

func TestMove_ToAFullDiskIsRefusedBeforeTheTaskStops(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.SmallDisks = true
	r.form("m1", "w1", "w2")
	l := r.record(":")
	source := r.home("log")
	target := r.other("w", source)
	must(t, os.WriteFile(filepath.Join(r.dir("bulk"), "data"), treetest.Bytes(1, 100<<20), 0o600))
	tasks := r.docker().Run("service", "ps", "-q", "recorder")
	target.Fill(t)
	out, err := r.skep().Try("volume", "move", "bulk", target.Name)
	if t.Log(out); err == nil || !strings.Contains(out, "room") && !strings.Contains(out, "no space") {
		t.Fatalf("a move to a full disk: %v", err)
	}
	r.manager.AwaitNamed(t, "move or restore of volume bulk failed")
	r.checkRecords(l)
	if now := r.docker().Run("service", "ps", "-q", "recorder"); now != tasks || r.home("bulk") != source {
		t.Fatalf("the tasks were %q on %s, and are %q on %s", tasks, source.Name, now, r.home("bulk").Name)
	}
	target.Unfill(t)
	r.skep().Run("volume", "move", "bulk", target.Name)
	r.checkRecords(l)
	r.manager.AwaitWell(t)
}

// The way back sends only changes, to the copy that the first home has kept.
func TestMove_KeepsEveryKindOfFile(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.form("m1", "w1", "w2")
	r.record(":")
	for _, tree := range []string{"there", "back"} {
		dir := r.dir("bulk")
		treetest.Make(t, filepath.Join(dir, tree))
		want := treetest.Describe(t, dir)
		r.skep().Run("volume", "move", "bulk", r.other("w", r.home("bulk")).Name)
		if r.dir("bulk") == dir {
			t.Fatal("the volume has not moved")
		}
		if diff := want.Diff(treetest.Describe(t, r.dir("bulk"))); len(diff) > 0 {
			t.Fatalf("after the move %s:\n%s", tree, strings.Join(diff, "\n"))
		}
	}
	r.manager.AwaitWell(t)
}
