package walktest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// history reports to a ledger as writers do, one record in a second.
type history struct {
	ledger
	t   *testing.T
	now time.Time
}

func newHistory(t *testing.T) *history {
	t.Helper()
	return &history{t: t, now: time.Date(2026, 1, 1, 12, 0, 0, 0, time.Local)}
}

func (h *history) open(base record) (*writer, error) {
	text := base.text()
	return h.enter(fmt.Sprintf("open %08d v m1 task %x %s", len(h.writers), sha256.Sum256(text), text[max(0, len(text)-RecordSize):]), h.now)
}

// run starts a writer after base, which writes n records.
func (h *history) run(base record, n int) *writer {
	h.t.Helper()
	x, err := h.open(base)
	if err != nil {
		h.t.Fatal(err)
	}
	h.write(x, n)
	return x
}

func (h *history) write(x *writer, n int) {
	h.t.Helper()
	for range n {
		h.now = h.now.Add(time.Second)
		if _, err := h.enter(fmt.Sprint("ack ", x.id, " ", x.last().n+1), h.now); err != nil {
			h.t.Fatal(err)
		}
	}
}

// agree answers a prompt that names the time of a record.
func (h *history) agree(asOf record, advised bool) {
	c := &consent{volume: "v", advised: advised}
	c.said("The copy is of " + asOf.ackedAt().Format(time.DateTime) + ".")
	h.consents = append(h.consents, c)
}

func oracleOf(err error) string {
	if f, ok := errors.AsType[*OracleError](err); ok {
		return f.Oracle
	}
	return fmt.Sprint(err)
}

func TestLedger_FindsAWriterThatLacksRecords(t *testing.T) {
	h := newHistory(t)
	first := h.run(record{}, 10)
	if missed := h.missed(h.run(first.last(), 0)); len(missed) > 0 {
		t.Errorf("a writer with all records misses %v", missed)
	}
	behind := h.run(record{first, 4}, 20)
	if missed := h.missed(behind); len(missed) != 1 || missed[0] != (record{first, 5}) {
		t.Errorf("a writer on an older state misses %v", missed)
	}
	h.destroyed(holding{first: 4, behind: 24})
	if missed := h.missed(behind); len(missed) > 0 {
		t.Errorf("after the loss of their last disk it misses %v", missed)
	}
}

func TestLedger_APromptExcusesOneLoss(t *testing.T) {
	h := newHistory(t)
	old := h.run(record{}, 10)
	h.agree(record{old, 4}, false)
	heir := h.run(record{old, 4}, 5)
	h.write(old, 3) // it is cut off
	if missed := h.missed(heir); len(missed) > 0 {
		t.Errorf("the promoted copy misses %v", missed)
	}
	if missed := h.missed(h.run(record{heir, 6}, 1)); len(missed) != 1 || missed[0] != (record{heir, 7}) {
		t.Errorf("a second loss misses %v", missed)
	}
}

func TestLedger_RefusesWhatAPromptDoesNotAllow(t *testing.T) {
	for name, c := range map[string]struct {
		promised, found int
		advised         bool
		want            string
	}{
		"data that is older than the prompt said": {promised: 9, found: 2, want: keptRecords},
		"a hint to go back":                       {promised: 4, found: 4, advised: true, want: hintsLead},
	} {
		h := newHistory(t)
		old := h.run(record{}, 10)
		h.agree(record{old, c.promised}, c.advised)
		if _, err := h.open(record{old, c.found}); oracleOf(err) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLedger_AHintMayChooseBetweenDivergedData(t *testing.T) {
	h := newHistory(t)
	one := h.run(record{}, 10)
	h.run(record{one, 4}, 3)
	h.agree(one.last(), true)
	chosen := h.run(one.last(), 1)
	if missed := h.missed(chosen); len(missed) > 0 {
		t.Errorf("the chosen data misses %v", missed)
	}
	h.settle(chosen)
	if lacks := h.lacking("v", chosen.last().path()); len(lacks) > 0 || len(h.consents) > 0 {
		t.Errorf("the next episode begins with %v owed, and %d consents", lacks, len(h.consents))
	}
}

func TestLedger_AHintMayPreferACopyOnlyToWhatAnOlderDiskHasAdded(t *testing.T) {
	for _, olderDisks := range [][]string{nil, {"w1"}, {"m1"}} {
		h := newHistory(t)
		copied := h.run(record{}, 4).last()
		h.olderDisks = olderDisks
		h.run(copied, 3)
		h.agree(copied, true)
		if _, err := h.open(copied); (err == nil) != slices.Contains(olderDisks, "m1") {
			t.Errorf("older disks on %v: %v", olderDisks, err)
		}
	}
}

func TestLedger_AnEpisodeMayEndWithTheEarlierOfTwoWriters(t *testing.T) {
	h := newHistory(t)
	first := h.run(record{}, 10)
	h.run(record{first, 4}, 3)
	if h.settle(first); h.latest("v") != first {
		t.Errorf("the volume is taken to end with %v, want %v", h.latest("v").last(), first.last())
	}
}

func TestLedger_FindsAHoleInTheRecords(t *testing.T) {
	h := newHistory(t)
	x := h.run(record{}, 5)
	text := x.last().text()
	holed := append(text[:2*RecordSize:2*RecordSize], text[3*RecordSize:]...)
	if _, err := h.enter(fmt.Sprintf("open next v m1 task %x %s 5", sha256.Sum256(holed), x.id), h.now); oracleOf(err) != keptRecords {
		t.Errorf("a writer starts on them: %v", err)
	}
	path := filepath.Join(t.TempDir(), recordsFile)
	if err := os.WriteFile(path, holed, 0o600); err != nil {
		t.Fatal(err)
	}
	if last, whole := h.read(path, holding{}); whole || last.n != 2 {
		t.Errorf("their file ends with %v, whole: %v", last, whole)
	}
}

func TestConsent_StaysAdvisedUnlessTheNewerStandbyLacksTheSpool(t *testing.T) {
	const prompt = "The copy of volume shop_data on m1 is 10s old.\n  Not chosen: 413f2f3a on w1 (standby, 644B).\nThe copy of volume shop_spool on m1 is 10s old.\n"
	for spools, want := range map[string]bool{"": false, "  Not chosen: 99aa2f3a on w1 (standby, 0B).\n": true} {
		c := &consent{advised: true}
		if c.said(prompt + spools); c.advised != want {
			t.Errorf("with %q: advised is %t", spools, c.advised)
		}
	}
}
