package lease_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"skep/net/lease"
)

// exchange lets seconds pass in which the standby gets all datagrams, and returns what it has heard.
func (p *pair) exchange(seconds int) lease.Hearing {
	for range seconds {
		p.now += time.Second
		for _, q := range p.home.Questions(time.Unix(7, 0)) {
			p.home.Renew(p.standby.Promise(q.Data))
		}
	}
	return p.standbyDir.State(volume).Hearing
}

func (p *pair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pair) shutDown(d lease.Dir) {
	p.t.Helper()
	_, err := d.NoteShutdown()
	p.must(err)
}

func (p *pair) dismissal() (answer []byte) {
	g := lease.NewGrantor(func(string) []byte { return p.key }, func(context.Context) error { return nil })
	g.Dismiss(lease.TermOf(p.key))
	_ = g.Run(p.t.Context(), func(_ context.Context, take func([]byte, func([]byte))) error {
		take(p.question(), func(b []byte) { answer = b })
		return nil
	})
	return answer
}

func TestNotice_OfAShutdownStaysWithTheStandby(t *testing.T) {
	p := newPair(t)
	p.begin()
	p.shutDown(p.homeDir)
	if got := p.exchange(30).Notice; got != (lease.Notice{Shutdown: true}) || p.homeDir.Lapsed(volume) {
		t.Fatalf("while the tasks stop: %+v, %+v", got, p.homeDir.State(volume))
	}
	p.must(p.homeDir.NoteStopped(volume, 5))
	p.shutDown(p.homeDir) // as the next process of the shutdown does
	if got := p.exchange(1).Notice; got != (lease.Notice{Shutdown: true, Stopped: 5}) || !p.homeDir.Lapsed(volume) {
		t.Errorf("after they have stopped: %+v, %+v", got, p.homeDir.State(volume))
	}
}

func TestNotice_OfAFailedDiskStopsNothingAndCanBeWithdrawn(t *testing.T) {
	p := newPair(t)
	p.begin()
	p.must(p.homeDir.NoteFailure(volume, 5))
	late := p.home.Questions(time.Unix(7, 0))[1].Data
	if got := p.exchange(60).Notice; got.DiskFailed != 5 || p.homeDir.Lapsed(volume) {
		t.Fatalf("%+v, %+v", got, p.homeDir.State(volume))
	}
	p.must(p.homeDir.NoteFailure(volume, 0))
	p.exchange(10)
	p.standby.Promise(late)
	if got := p.exchange(0).Notice; got != (lease.Notice{}) {
		t.Errorf("after the repair: %+v", got)
	}
}

func TestRelease_FollowsAFreshDismissalAndTheDeathOfTheWriters(t *testing.T) {
	p := newPair(t)
	p.begin()
	if p.home.Renew(p.dismissal()); p.homeDir.Lapsed(volume) {
		t.Fatal("a home whose disk works again has let go")
	}
	p.must(p.homeDir.NoteFailure(volume, 5))
	late := p.dismissal()
	p.exchange(5)
	p.home.Renew(late)
	p.must(p.homeDir.Release(volume, func() error { return errors.New("killed without a dismissal") }))
	if p.homeDir.Lapsed(volume) {
		t.Fatal("a late dismissal has ended the lease")
	}
	p.home.Renew(p.dismissal())
	p.exchange(2)
	_ = p.homeDir.Release(volume, func() error { return errors.New("they still run") })
	if !p.homeDir.Lapsed(volume) || p.exchange(1).Notice.Released {
		t.Fatalf("while writers run: %+v", p.homeDir.State(volume))
	}
	p.must(p.homeDir.Release(volume, func() error { return nil }))
	if got := p.exchange(1); !got.Notice.Released || got.Silence != 4*time.Second {
		t.Errorf("want a release that is no promise: %+v", got)
	}
}

func TestWaiver_FreesTheHomeAndRulesATakeoverOut(t *testing.T) {
	p := newPair(t)
	p.begin()
	p.must(p.homeDir.NoteEnforced(volume, lease.TermOf(p.key)))
	p.shutDown(p.standbyDir)
	heard := p.exchange(1).Heard
	p.now += time.Hour
	if s := p.homeDir.State(volume); s.Lapsed || s.Enforced || heard != 0 {
		t.Fatalf("the home has %+v, and the standby has heard it at %d", s, heard)
	}
	p.must(p.standbyDir.Clear())
	p.give("")
	if p.exchange(1).Heard != 0 {
		t.Error("after its reboot, the standby believes in the lease")
	}
}

func TestWaiver_RevivesNoLease(t *testing.T) {
	p := newPair(t)
	p.begin()
	p.shutDown(p.standbyDir)
	waiver := p.standby.Promise(p.question())
	p.now += lease.Length
	if p.home.Renew(waiver); !p.homeDir.Lapsed(volume) {
		t.Error("it goes on after its deadline")
	}
}

func TestNotice_OfAShutdownHasOnlyAFailureThatCameFirstAndLasts(t *testing.T) {
	for _, c := range []struct{ before, during, want int64 }{{5, 5, 5}, {0, 5, 0}, {5, 0, 0}} {
		p := newPair(t)
		p.begin()
		p.must(p.homeDir.NoteFailure(volume, c.before))
		p.exchange(2)
		p.shutDown(p.homeDir)
		p.must(p.homeDir.NoteFailure(volume, c.during))
		if got := p.exchange(2).Notice; !got.Shutdown || got.DiskFailed != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
