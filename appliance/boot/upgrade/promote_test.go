package upgrade_test

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"skep/appliance/boot/upgrade"
)

// live boots a slot, and lets a healthy node run for some time.
func (m *machine) live(slot upgrade.Slot, trial bool, d time.Duration) {
	m.t.Helper()
	_ = os.Remove(m.marker()) // it is in memory
	synctest.Test(m.t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		if err := m.runs(slot, trial).Run(ctx, func() error { return nil }); err != nil {
			t.Error(err)
		}
	})
}

func TestRun_ADamagedStatePromotesNothing(t *testing.T) {
	for name, damage := range map[string]string{"overwritten": string(make([]byte, 1024)), "cut off": "# GRUB"} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			if err := m.update(m.runs(a, false), m.bundle("v2")); err != nil {
				t.Fatal(err)
			}
			m.write("grub/grubenv", damage)
			m.live(b, true, 10*time.Second)
			if got := m.state(); got.Slot != a {
				t.Errorf("during the trial: %v", got)
			}
			m.live(b, true, 2*time.Minute)
			if got := m.state(); got.Slot != b || m.restarts != 0 {
				t.Errorf("after the trial: %v, %d restarts", got, m.restarts)
			}
			m.write("grub/grubenv", damage)
			m.live(a, false, 2*time.Minute)
			if got := m.state(); got.Slot != b || m.restarts != 1 {
				t.Errorf("after GRUB has started the other slot: %v, %d restarts", got, m.restarts)
			}
		})
	}
}

func TestRun_KeepsNoSystemThatHasLostANetworkCard(t *testing.T) {
	for name, c := range map[string]struct {
		before, after upgrade.Network
		unnoted       bool
		want          upgrade.Slot
	}{
		"the same cards":          {before: upgrade.Network{Connected: 2}, after: upgrade.Network{Connected: 2}, want: b},
		"one of two":              {before: upgrade.Network{Connected: 2}, after: upgrade.Network{Connected: 1}, want: a},
		"it never had a link":     {after: upgrade.Network{Hardware: true}, want: b},
		"from an earlier version": {after: upgrade.Network{Hardware: true}, unnoted: true, want: a},
	} {
		m := newMachine(t)
		m.network = c.before
		if err := m.update(m.runs(a, false), m.bundle("v2")); err != nil {
			t.Fatal(err)
		}
		if c.unnoted {
			m.dir = t.TempDir()
		}
		m.network = c.after
		m.live(b, true, 2*time.Minute)
		if got := m.state().Slot; got != c.want {
			t.Errorf("%s: the good slot is %s, want %s", name, got, c.want)
		}
	}
}

func TestRun_CountsTheCardsAgainAfterAPromotionThatWasNotSaved(t *testing.T) {
	m := newMachine(t)
	m.network = upgrade.Network{Connected: 2}
	if err := m.update(m.runs(a, false), m.bundle("v2")); err != nil {
		t.Fatal(err)
	}
	m.volume = &cutVolume{ESP: m.esp}
	m.live(b, true, 90*time.Second)
	m.volume = m.esp
	m.network = upgrade.Network{Connected: 1}
	m.live(b, true, 2*time.Minute)
	if got := m.state().Slot; got != a {
		t.Errorf("the good slot is %s, which has lost a card", got)
	}
}

func TestRollback_DuringATrialIsNotUndoneWhileTheNodeDrains(t *testing.T) {
	m := newMachine(t)
	if err := m.update(m.runs(a, false), m.bundle("v2")); err != nil {
		t.Fatal(err)
	}
	m.start()
	synctest.Test(t, func(t *testing.T) {
		s := m.runs(b, true)
		// The user rolls back after 30 s, and the drain before the reboot takes 40 s.
		ctx, cancel := context.WithTimeout(t.Context(), 70*time.Second)
		defer cancel()
		time.AfterFunc(30*time.Second, func() {
			if to, err := s.Rollback(ctx, nil); err != nil || to.Slot != string(a) {
				t.Errorf("rolls back to %v, %v", to, err)
			}
		})
		if err := s.Run(ctx, func() error { return nil }); err != nil {
			t.Error(err)
		}
	})
	if slot, version := m.start(); slot != a {
		t.Errorf("the machine starts %s from slot %s, want v1 from A; the state is %v", version, slot, m.state())
	}
}
