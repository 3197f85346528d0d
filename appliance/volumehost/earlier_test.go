package volumehost_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/needs"
	"skep/store/object"
	rules "skep/store/volumes"
)

func dataDirsOnB(t *testing.T, c *volumerpc.Client, role rules.Role) []rules.DataDir {
	t.Helper()
	dirs, err := c.DataDirs(t.Context(), "b", volumerpc.Measure{All: true})
	must(t, err)
	return slices.DeleteFunc(dirs, func(d rules.DataDir) bool { return d.Role != role })
}

func (m *machine) create(t *testing.T, pattern string, count int) {
	t.Helper()
	for i := range count {
		must(t, os.WriteFile(filepath.Join(m.Path("pg"), fmt.Sprintf(pattern, i)), []byte("rows"), 0o600))
	}
}

func (m *machine) remove(t *testing.T, glob string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(m.Path("pg"), glob))
	must(t, err)
	for _, file := range files {
		must(t, os.Remove(file))
	}
	must(t, m.confirmHomes()) // no task has the home mounted, so the node takes an emptied one for lost
}

func TestEarlierState_IsPromotedAndAnotherCanBeTriedAfterwards(t *testing.T) {
	c, a, b := pair(t)
	for _, text := range []string{"first", "second", "third"} {
		a.put(t, text)
		must(t, copyTo(t, c, volumerpc.Instant))
	}
	states := dataDirsOnB(t, c, rules.Earlier)
	if len(states) != 2 || states[0].ID != "id1" || states[0].Epoch != 1 || states[0].Taken >= states[1].Taken {
		t.Fatalf("the standby has the states %+v", states)
	}
	standby := dataDirsOnB(t, c, rules.Copy)[0]
	for i, next := range []struct{ key, want string }{{states[1].Key, "second"}, {states[0].Key, "first"}, {standby.Key, "third"}} {
		must(t, c.Activate(t.Context(), "b", at(uint64(2+i)), volumerpc.Source{Origin: object.OriginKept, Key: next.key}))
		b.has(t, "pg", "f", next.want)
	}
}

func TestEarlierStates_ThatAUserHasSeenOutlastTheNextSyncs(t *testing.T) {
	c, a, b := pair(t)
	syncEach := func(texts ...string) {
		for _, text := range texts {
			a.put(t, text)
			must(t, copyTo(t, c, volumerpc.Instant))
		}
	}
	syncEach("1", "2", "3", "4", "5", "6", "good", "dropped")
	states := dataDirsOnB(t, c, rules.Earlier)
	if len(states) > 4 {
		t.Errorf("%d states of one minute have stayed, although nobody has looked", len(states))
	}
	syncEach("7", "8", "9")
	must(t, c.Activate(t.Context(), "b", at(2), volumerpc.Source{Origin: object.OriginKept, Key: states[len(states)-1].Key}))
	b.has(t, "pg", "f", "good")
}

// standbyAside returns a node whose standby has three earlier states, and is set aside under a name.
func standbyAside(t *testing.T) (c *volumerpc.Client, b *machine, aside string, states []rules.DataDir) {
	t.Helper()
	c, a, b := pair(t)
	for _, text := range []string{"first", "second", "third", "fourth"} {
		a.put(t, text)
		must(t, copyTo(t, c, volumerpc.Instant))
		dataDirsOnB(t, c, rules.Earlier) // which keeps them all
	}
	states, standby := dataDirsOnB(t, c, rules.Earlier), dataDirsOnB(t, c, rules.Copy)[0]
	must(t, c.Activate(t.Context(), "b", at(2), volumerpc.Source{Origin: object.OriginKept, Key: states[2].Key}))
	asides := dataDirsOnB(t, c, rules.Aside)
	aside = asides[slices.IndexFunc(asides, func(d rules.DataDir) bool { return d.Key == standby.Key })].Volume
	return c, b, aside, states
}

func TestEarlierStates_RefuseAWriterWhileOneIsBeforeALoss(t *testing.T) {
	c, b, aside, states := standbyAside(t)
	pin := fmt.Sprintf(`{"At":%d,"Pinned":%d}`, states[1].Taken, states[0].Taken) // as if the disk had been too full to copy it to a local volume
	must(t, os.WriteFile(filepath.Join(treesync.StateDir(b.Path(aside)), "loss"), []byte(pin), 0o600))
	writer := &volumes.Visit{Container: "plain", Runs: true, Writes: map[string]bool{aside: true}}
	if err := b.Enter(t.Context(), writer); err == nil || !strings.Contains(err.Error(), ":ro") {
		t.Errorf("a writer gets the error %v", err)
	}
	must(t, b.Enter(t.Context(), &volumes.Visit{Container: "reader", Runs: true, Writes: map[string]bool{aside: false}}))
	losses := b.host.Losses()
	if len(losses) != 1 {
		t.Fatalf("the node keeps %+v", losses)
	}
	must(t, c.Discard(t.Context(), "b", losses[0].Key), b.Enter(t.Context(), writer))
}

func TestEarlierStates_StayParkedIfTheyCannotComeBack(t *testing.T) {
	c, b, aside, states := standbyAside(t)
	visit := &volumes.Visit{Container: "plain", Runs: true, Writes: map[string]bool{aside: true}}
	must(t, b.Enter(t.Context(), visit))
	obstacle := treesync.StateDir(b.Path(aside))
	must(t, os.Mkdir(obstacle, 0o700))
	b.Leave(visit)
	must(t, os.Remove(obstacle), b.Enter(t.Context(), visit))
	b.Leave(visit)
	must(t, c.Activate(t.Context(), "b", at(3), volumerpc.Source{Origin: object.OriginKept, Key: states[1].Key}))
	b.has(t, "pg", "f", "second")
}

func TestEarlierStates_OfAStandbyThatIsSetAsideEndOnlyByAWrite(t *testing.T) {
	c, b, aside, states := standbyAside(t)
	enter := func() *volumes.Visit {
		v := &volumes.Visit{Container: "plain", Runs: true, Writes: map[string]bool{aside: true}}
		must(t, b.Enter(t.Context(), v))
		return v
	}
	offered := func() int { return len(dataDirsOnB(t, c, rules.Earlier)) }

	first, second := enter(), enter()
	b.has(t, aside, "f", "fourth")
	b.Leave(first)
	if offered() != 0 {
		t.Error("states are offered while a container may write")
	}
	b.Leave(second)
	must(t, c.Activate(t.Context(), "b", at(3), volumerpc.Source{Origin: object.OriginKept, Key: states[1].Key}))
	b.has(t, "pg", "f", "second")

	first, second = enter(), enter()
	b.Leave(first)
	must(t, os.WriteFile(filepath.Join(b.Path(aside), "f"), []byte("FOURTH"), 0o600))
	b.Leave(second)
	b.Leave(enter())
	if offered() != 0 {
		t.Error("states are offered of files that have changed")
	}
}

func TestEmptying_IsCarriedAndTheStateBeforeOutlivesTheCopy(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *volumerpc.Client){
		"the standby ends": func(t *testing.T, c *volumerpc.Client) {
			t.Helper()
			must(t, copyTo(t, c, volumerpc.Instant), c.Drop(t.Context(), "b", at(1), volumerpc.Copy))
		},
		"the volume moves to it": func(t *testing.T, c *volumerpc.Client) {
			t.Helper()
			must(t, c.Close(t.Context(), "a", at(1)), copyTo(t, c, volumerpc.Final))
			must(t, c.Activate(t.Context(), "b", at(2), volumerpc.Source{Origin: object.OriginCopy, Continues: true}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, a, b := pair(t)
			a.create(t, "invoice-%d", 10)
			must(t, copyTo(t, c, volumerpc.Instant))
			for _, glob := range []string{"invoice-[0-1]", "invoice-[2-3]", "invoice-[4-9]"} {
				if losses := b.host.Losses(); len(losses) > 0 {
					t.Fatalf("before the deletion of %s: %+v", glob, losses)
				}
				a.remove(t, glob)
				if glob != "invoice-[4-9]" {
					must(t, copyTo(t, c, volumerpc.Instant))
				}
			}
			a.remove(t, "f")
			end(t, c)
			b.restart(t, b.Dir())
			if reported, held := len(b.host.Losses()), len(b.Held()); reported != held {
				t.Errorf("the node has %d directories of the volume, and reports %d losses", held, reported)
			}
			losses := b.BeforeLoss()
			if len(losses) != 1 {
				t.Fatalf("the node keeps %+v", losses)
			}
			b.has(t, losses[0].Volume, "invoice-0", "rows")
			b.has(t, losses[0].Volume, "invoice-9", "rows")
			b.has(t, losses[0].Volume, "f", "first")
			if must(t, c.Discard(t.Context(), "b", losses[0].Key)); len(b.host.Losses())+len(b.Diverged()) > 0 {
				t.Errorf("after it was discarded, the node has %v", b.Diverged())
			}
		})
	}
}

func TestEmptying_IsNoLossForTemporaryFilesOrIfItIsAllowed(t *testing.T) {
	for pattern, mayShrink := range map[string]bool{"db-%d.lock": false, "job-%d": true} {
		t.Run(pattern, func(t *testing.T) {
			c, a, b := pair(t)
			a.remove(t, "f")
			a.create(t, pattern, 10)
			must(t, copyTo(t, c, volumerpc.Instant))
			a.remove(t, "*")
			last := syncRequest(1, "a", "b", volumerpc.Instant)
			last.MayShrink = mayShrink
			_, err := c.Copy(t.Context(), last, nil)
			must(t, err)
			if held, _ := b.Slot("id1", volumes.Copy); !held.Empty() || len(b.host.Losses()) > 0 {
				t.Errorf("the copy is empty: %t, and the node keeps %+v", held.Empty(), b.host.Losses())
			}
		})
	}
}

func TestLargeLoss_IsNotReportedAndItsStatesOutlastAFailover(t *testing.T) {
	c, a, b := pair(t)
	ctx := t.Context()
	a.create(t, "log-%d", 10)
	must(t, copyTo(t, c, volumerpc.Instant))
	a.remove(t, "log-*")
	must(t, copyTo(t, c, volumerpc.Instant))
	b.host.AwaitBase("id1")
	must(t, c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy}))
	b.host.AwaitPasts()
	b.put(t, "AFTER")
	b.restart(t, b.Dir())
	states := dataDirsOnB(t, c, rules.Earlier)
	if len(states) != 2 || len(b.host.Losses())+len(b.Diverged()) > 0 {
		t.Fatalf("the node has the states %+v, and has set aside %v", states, b.Diverged())
	}

	clone := volumerpc.Ref{ID: "id2", Name: "before", Epoch: 1}
	key, err := c.Prepare(ctx, "b", states[0].Key, clone)
	must(t, err, c.Activate(ctx, "b", clone, volumerpc.Source{Origin: object.OriginKept, Key: key}))
	b.has(t, "before", "log-9", "rows")
	b.has(t, "before", "f", "first")
	b.has(t, "pg", "f", "AFTER")

	must(t, c.Activate(ctx, "b", at(3), volumerpc.Source{Origin: object.OriginKept, Key: states[1].Key}))
	b.has(t, "pg", "f", "first")
	must(t, c.Drop(ctx, "b", at(3), volumerpc.Home))
	if left := b.Pasts(); len(left) > 0 {
		t.Errorf("a volume that is removed leaves %v", left)
	}
}

func TestPrepare_LeavesNothingThatADiscardCouldSpoil(t *testing.T) {
	c, b, aside, states := standbyAside(t)
	ctx, source := t.Context(), dataDirsOnB(t, c, rules.Aside)[0].Key
	clone := volumerpc.Ref{ID: "id2", Name: "before", Epoch: 1}
	writer := &volumes.Visit{Container: "plain", Runs: true, Writes: map[string]bool{aside: true}}
	must(t, b.Enter(ctx, writer))
	for _, as := range []volumerpc.Ref{{}, clone} {
		if _, err := c.Prepare(ctx, "b", source, as); !errdefs.IsConflict(err) {
			t.Errorf("for %+v, while a container has the data: %v", as, err)
		}
	}
	b.Leave(writer)
	b.Release(aside, writer.Container)
	key, err := c.Prepare(ctx, "b", source, clone)
	must(t, err, c.Activate(ctx, "b", clone, volumerpc.Source{Origin: object.OriginKept, Key: key}))

	key, err = c.Prepare(ctx, "b", states[0].Key, volumerpc.Ref{})
	must(t, err, c.Discard(ctx, "b", source))
	if err = c.Discard(ctx, "b", key); !errdefs.IsConflict(err) {
		t.Errorf("discarding what is prepared: %v", err)
	}
	must(t, c.Activate(ctx, "b", at(3), volumerpc.Source{Origin: object.OriginKept, Key: key}))
	b.has(t, "pg", "f", "first")
	b.has(t, "before", "f", "fourth")
}

func TestSync_ThatHangsEndsAndTheNextSucceeds(t *testing.T) {
	c, a, _ := pair(t)
	var hangs atomic.Bool
	hangs.Store(true)
	a.freeze = func(ctx context.Context) error {
		if hangs.Load() {
			<-ctx.Done()
		}
		return ctx.Err()
	}
	r := syncRequest(1, "a", "b", volumerpc.Instant)
	r.MaxIdle = time.Second
	if _, err := c.Copy(t.Context(), r, nil); err == nil || !strings.Contains(err.Error(), "no progress") {
		t.Fatalf("the sync ends with %v", err)
	}
	hangs.Store(false)
	must(t, copyTo(t, c, volumerpc.Instant))
}

func TestMove_ItsTargetIsPreparingUntilTheEarlierStatesCanStay(t *testing.T) {
	needs.Slow(t)
	c, a, b := pair(t)
	ctx := t.Context()
	preparing := func(mode volumerpc.Mode, move string) bool {
		r := syncRequest(1, "a", "b", mode)
		r.Move = move
		sent, err := c.Copy(ctx, r, nil)
		must(t, err)
		return sent.Preparing
	}
	must(t, copyTo(t, c, volumerpc.Instant))
	resume := b.host.StallBase("id1")
	a.put(t, "second")
	if preparing(volumerpc.Instant, "") || !preparing(volumerpc.Instant, "m") {
		t.Fatal("only the sync of a move should ask for time")
	}
	resume()
	if !preparing(volumerpc.Instant, "m") {
		t.Fatal("the base has only the files that change, and the move does not wait for the others")
	}
	b.host.AwaitBase("id1")
	if preparing(volumerpc.Instant, "m") {
		t.Fatal("the base is built, and the move still waits")
	}
	must(t, c.Close(ctx, "a", at(1)))
	preparing(volumerpc.Final, "m")
	must(t, c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy}))
	if states := dataDirsOnB(t, c, rules.Earlier); len(states) == 0 {
		t.Error("the earlier states have ended with the move")
	}
}

func TestMove_WaitsForNoSecondTryAtABase(t *testing.T) {
	c, _, b := pair(t)
	must(t, copyTo(t, c, volumerpc.Instant))
	b.host.StallBase("id1")()
	held, _ := b.Slot("id1", volumes.Copy)
	must(t, treesync.ReplicaDir(held.Data).Base().Delete(), copyTo(t, c, volumerpc.Instant))
	defer b.host.StallBase("id1")()
	r := syncRequest(1, "a", "b", volumerpc.Instant)
	r.Move = "m"
	if sent, err := c.Copy(t.Context(), r, nil); err != nil || sent.Preparing {
		t.Errorf("got %+v, %v", sent, err)
	}
}

func TestPast_IsJoinedToTheNextCopyAndItsStatesOutlastEachMove(t *testing.T) {
	needs.Slow(t)
	c, a, b := pair(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	nodes, from, to := map[string]*machine{"a": a, "b": b}, "a", "b"
	texts := map[int64]string{} // what b has received, by instant
	for epoch := uint64(1); epoch <= 5; epoch++ {
		send := func(mode volumerpc.Mode, text string) int64 {
			dataDirsOnB(t, c, rules.Earlier) // which keeps them all
			sent, err := c.Copy(ctx, syncRequest(epoch, from, to, mode), nil)
			must(t, err)
			if to == "b" {
				texts[sent.Taken] = text
			}
			return sent.Taken
		}
		var text string
		for i := range 3 {
			text = fmt.Sprint("epoch ", epoch, ", sync ", i)
			nodes[from].put(t, text)
			send(volumerpc.Instant, text)
			nodes[to].host.AwaitBase("id1")
		}
		if nodes[to].host.AwaitJoin(ctx); len(nodes[to].Pasts()) > 0 {
			t.Fatalf("in epoch %d, the standby has a copy, a base and %v", epoch, nodes[to].Pasts())
		}
		must(t, c.Close(ctx, from, at(epoch)))
		taken := send(volumerpc.Final, text)
		must(t, c.Activate(ctx, to, at(epoch+1), volumerpc.Source{Origin: object.OriginCopy, Continues: true}), c.Demote(ctx, from, at(epoch), taken))
		from, to = to, from
	}
	for i, state := range dataDirsOnB(t, c, rules.Earlier) {
		want, received := texts[state.Taken]
		if !received {
			continue // b was the home then
		}
		clone := volumerpc.Ref{ID: fmt.Sprint("clone", i), Name: fmt.Sprint("clone", i), Epoch: 1}
		key, err := c.Prepare(ctx, "b", state.Key, clone)
		must(t, err, c.Activate(ctx, "b", clone, volumerpc.Source{Origin: object.OriginKept, Key: key}))
		b.has(t, clone.Name, "f", want)
		delete(texts, state.Taken)
	}
	if len(texts) > 0 {
		t.Errorf("these states are lost: %v", texts)
	}
}

func TestDrop_KeepsAPinnedStateDespiteAReadError(t *testing.T) {
	c, a, b := pair(t)
	var states []rules.DataDir
	for _, text := range []string{"first", "second", "third"} {
		a.put(t, text)
		must(t, copyTo(t, c, volumerpc.Instant))
		states = dataDirsOnB(t, c, rules.Earlier)
	}
	held, _ := b.Slot("id1", volumes.Copy)
	dir := treesync.StateDir(held.Data)
	pin := fmt.Sprintf(`{"At":%d,"Pinned":%d}`, states[1].Taken, states[0].Taken) // as if the disk had been too full to copy it to a local volume
	must(t, os.WriteFile(filepath.Join(dir, "loss"), []byte(pin), 0o600))
	must(t, os.MkdirAll(filepath.Join(dir, "earlier", "0000000000000099", "index"), 0o700)) // another state cannot be read
	must(t, c.Drop(t.Context(), "b", at(1), volumerpc.Copy))
	if len(b.Diverged()) == 0 {
		t.Error("the state before the loss is gone")
	}
}

func TestEarlierStates_ThatWereListedOutlastManySyncs(t *testing.T) {
	c, a, _ := pair(t)
	syncTimes := func(count int) {
		for i := range count {
			a.put(t, fmt.Sprint(i%10))
			_, err := c.Copy(t.Context(), syncRequest(1, "a", "b", volumerpc.Instant), nil)
			must(t, err)
		}
	}
	syncTimes(3)
	listed := append(dataDirsOnB(t, c, rules.Earlier), dataDirsOnB(t, c, rules.Copy)...)
	syncTimes(20)
	kept := dataDirsOnB(t, c, rules.Earlier)
	for _, d := range listed {
		if !slices.ContainsFunc(kept, func(k rules.DataDir) bool { return k.Taken == d.Taken }) {
			t.Errorf("the listed state %s is gone", d.Key)
		}
	}
	if later := len(kept) - len(listed); later > 10 {
		t.Errorf("%d states of the 20 later syncs are kept", later)
	}
}
