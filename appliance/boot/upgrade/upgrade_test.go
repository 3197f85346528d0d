package upgrade_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"aead.dev/minisign"

	"skep/admin/osimage"
	"skep/appliance/boot/upgrade"
	"skep/store/object"
)

const a, b = upgrade.SlotA, upgrade.SlotB

// machine is one with the OS image, whose ESP is a directory.
type machine struct {
	t        *testing.T
	esp      upgrade.ESP
	dir      string
	volume   upgrade.Volume // esp, or esp with its faults
	pub      minisign.PublicKey
	priv     minisign.PrivateKey
	network  upgrade.Network
	restarts int
}

// newMachine has version v1 in slot A, as a disk image brings it.
func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{t: t, esp: upgrade.ESP(t.TempDir()), dir: t.TempDir()}
	m.volume = m.esp
	m.write("grub/grubenv", string(upgrade.Slots{Slot: a}.Block()))
	m.write("slotA/vmlinuz", "kernel v1")
	m.write("slotA/initrd.zst", "initramfs v1")
	var err error
	if m.pub, m.priv, err = minisign.GenerateKey(nil); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *machine) write(name, text string) {
	m.t.Helper()
	path := filepath.Join(string(m.esp), name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		m.t.Fatal(err)
	}
}

// runs is the machine's system after a start from slot.
func (m *machine) runs(slot upgrade.Slot, trial bool) *upgrade.System {
	return upgrade.New(upgrade.Config{
		Booted:  upgrade.Booted{Slot: slot, Trial: trial},
		Version: "running", Dir: filepath.Join(m.dir, "os"), Marker: m.marker(),
		With:    func(_ context.Context, do func(upgrade.Volume) error) error { return do(m.volume) },
		Logger:  slog.New(slog.NewTextHandler(m.t.Output(), nil)),
		Network: func() upgrade.Network { return m.network },
		Restart: func(context.Context) error { m.restarts++; return nil },
	})
}

func (m *machine) marker() string { return filepath.Join(m.dir, "run/healthy") }

func (m *machine) bundle(version string) []byte {
	m.t.Helper()
	s := osimage.UpdateSource{Version: version, Kernel: filepath.Join(m.dir, "k"), Initramfs: filepath.Join(m.dir, "i"), Key: m.priv}
	err := errors.Join(os.WriteFile(s.Kernel, []byte("kernel "+version), 0o600), os.WriteFile(s.Initramfs, []byte("initramfs "+version), 0o600))
	var out bytes.Buffer
	if err = errors.Join(err, osimage.CreateUpdate(&out, s)); err != nil {
		m.t.Fatal(err)
	}
	return out.Bytes()
}

func (m *machine) update(s *upgrade.System, b []byte) error {
	_, err := s.Update(m.t.Context(), bytes.NewReader(b), []minisign.PublicKey{m.pub}, nil, func(string) {})
	return err
}

func (m *machine) state() upgrade.Slots {
	m.t.Helper()
	st, err := m.esp.State()
	if err != nil {
		m.t.Fatal(err)
	}
	return st
}

// start is what GRUB loads now: the slot, and the version that is whole in it.
func (m *machine) start() (slot upgrade.Slot, version string) {
	m.t.Helper()
	next, slot, _ := m.state().Start()
	if err := m.esp.SetState(next); err != nil {
		m.t.Fatal(err)
	}
	k, _ := os.ReadFile(filepath.Join(string(m.esp), slot.Dir(), "vmlinuz"))
	i, _ := os.ReadFile(filepath.Join(string(m.esp), slot.Dir(), "initrd.zst"))
	version, ok := strings.CutPrefix(string(k), "kernel ")
	if !ok || string(i) != "initramfs "+version {
		return slot, ""
	}
	return slot, version
}

func (m *machine) status(s *upgrade.System) object.OS {
	m.t.Helper()
	status, err := s.Status(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	return status
}

func TestUpdate_IsPromotedWhenTheNodeWasHealthyForAMinute(t *testing.T) {
	m := newMachine(t)
	if err := m.update(m.runs(a, false), m.bundle("v2")); err != nil {
		t.Fatal(err)
	}
	if got, want := m.state(), (upgrade.Slots{Slot: a, Try: b, Tries: 3}); got != want {
		t.Fatalf("state %v, want %v", got, want)
	}
	if slot, version := m.start(); slot != b || version != "v2" {
		t.Fatalf("slot %s starts with %q", slot, version)
	}
	s := m.runs(b, true)
	if err := m.update(s, m.bundle("v3")); err == nil || !strings.Contains(err.Error(), "on trial") {
		t.Errorf("an update over the system to go back to: %v", err)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		begun := time.Now()
		ended := make(chan error, 1)
		go func() {
			ended <- s.Run(ctx, func() error {
				if time.Since(begun).Round(time.Second) == 40*time.Second {
					return errors.New("the API is down for a moment")
				}
				return nil
			})
		}()
		time.Sleep(99 * time.Second)
		synctest.Wait()
		if _, err := os.Stat(m.marker()); err == nil || m.state().Slot != a {
			t.Errorf("promoted less than a minute after it was not healthy: %v", m.state())
		}
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if _, err := os.Stat(m.marker()); err != nil {
			t.Errorf("PID 1 hears nothing: %v", err)
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	if got, want := m.state(), (upgrade.Slots{Slot: b}); got != want {
		t.Errorf("state %v, want %v", got, want)
	}
	status := m.status(s)
	if status.Trial || status.Running.Digest == "" || status.Running.Version != "v2" || status.Other == nil || status.Other.Slot != "A" {
		t.Errorf("status %+v", status)
	}
}

func TestUpdate_ThatIsNeverHealthyIsToldAfterTheOldSystemIsBack(t *testing.T) {
	m := newMachine(t)
	if err := m.update(m.runs(a, false), m.bundle("v2")); err != nil {
		t.Fatal(err)
	}
	for range upgrade.BootTries {
		if slot, _ := m.start(); slot != b {
			t.Fatalf("a trial starts slot %s", slot)
		}
	}
	if slot, version := m.start(); slot != a || version != "v1" {
		t.Fatalf("slot %s starts with %q", slot, version)
	}
	s := m.runs(a, false)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := s.Run(ctx, func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if got, want := m.state(), (upgrade.Slots{Slot: a}); got != want {
		t.Errorf("state %v, want %v", got, want)
	}
	if f := m.status(s).Failed; f == nil || f.Version != "v2" || f.Reason == "" {
		t.Errorf("the failure is told as %+v", f)
	}
	if err := m.update(s, m.bundle("v3")); err != nil {
		t.Fatal(err)
	}
	if f := m.status(s).Failed; f != nil {
		t.Errorf("after another update the failure is still told: %+v", f)
	}
}

func TestUpdate_ChangesNothingWhenItIsRefused(t *testing.T) {
	m := newMachine(t)
	m.write("slotB/vmlinuz", "kernel v0")
	m.write("slotB/initrd.zst", "initramfs v0")
	good := m.bundle("v2")
	for name, bad := range map[string][]byte{
		"truncated": good[:len(good)-1536],
		"changed":   bytes.Replace(good, []byte("kernel v2"), []byte("kernel v9"), 1),
		"empty":     nil,
	} {
		if err := m.update(m.runs(a, false), bad); err == nil {
			t.Errorf("%s: accepted", name)
		}
		status := m.status(m.runs(a, false))
		if status.Staged || status.Other == nil || m.state() != (upgrade.Slots{Slot: a}) {
			t.Errorf("%s: status %+v", name, status)
		}
	}
	left, err := os.ReadDir(filepath.Join(m.dir, "os"))
	if err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestRollback_GoesToTheOtherSystemIfThatIsWhole(t *testing.T) {
	m := newMachine(t)
	s := m.runs(a, false)
	if _, err := s.Rollback(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "no OS version to roll back to") {
		t.Errorf("with an empty slot: %v", err)
	}
	if err := m.update(s, m.bundle("v2")); err != nil {
		t.Fatal(err)
	}
	m.start()
	// From the trial: the old system, and no trial of it.
	if to, err := m.runs(b, true).Rollback(t.Context(), nil); err != nil || to.Slot != "A" || m.state() != (upgrade.Slots{Slot: a}) {
		t.Errorf("got %v, %v, state %v", to, err, m.state())
	}
	tooOld := errors.New("too old")
	if _, err := s.Rollback(t.Context(), func(io.Reader) error { return tooOld }); !errors.Is(err, tooOld) || m.state() != (upgrade.Slots{Slot: a}) {
		t.Errorf("a refused rollback: %v, %v", err, m.state())
	}
	if to, err := s.Rollback(t.Context(), nil); err != nil || to.Version != "v2" || m.state() != (upgrade.Slots{Slot: a, Try: b, Tries: 3}) {
		t.Errorf("and forth: %v, %v, state %v", to, err, m.state())
	}
	m.write("slotB/initrd.zst", "rotten")
	if _, err := s.Rollback(t.Context(), nil); err == nil {
		t.Error("went to a system that is damaged")
	}
}

func TestSystem_InMemoryHasNoSlots(t *testing.T) {
	m := newMachine(t)
	s := m.runs("", false)
	if err := m.update(s, m.bundle("v2")); err == nil || !strings.Contains(err.Error(), "skep os install") {
		t.Errorf("update: %v", err)
	}
	if status := m.status(s); !status.Live {
		t.Errorf("status %+v", status)
	}
}

var errCut = errors.New("the power is gone")

// cutVolume loses power at its nth write, of which it does a part.
type cutVolume struct {
	upgrade.ESP
	left int
}

func (c *cutVolume) cut() bool { c.left--; return c.left < 0 }

func (c *cutVolume) SetState(s upgrade.Slots) error {
	if c.cut() {
		return errCut
	}
	return c.ESP.SetState(s)
}

func (c *cutVolume) Clear(s upgrade.Slot) error {
	if c.cut() {
		_ = os.Remove(filepath.Join(string(c.ESP), s.Dir(), "vmlinuz"))
		c.left = 0
		return errCut
	}
	return c.ESP.Clear(s)
}

func (c *cutVolume) Put(s upgrade.Slot, name string, r io.Reader) error {
	if c.cut() {
		_ = c.ESP.Put(s, name, io.LimitReader(r, 5))
		c.left = 0
		return errCut
	}
	return c.ESP.Put(s, name, r)
}

func TestUpdate_StartsAfterAPowerCutAtAnyWrite(t *testing.T) {
	for _, before := range []upgrade.Slots{{Slot: a}, {Slot: a, Try: b, Tries: 3}, {Slot: a, Try: b, Tries: 0}} {
		done := false
		for n := 0; !done; n++ {
			if n > 20 {
				t.Fatal("the update does not end")
			}
			m := newMachine(t)
			m.write("grub/grubenv", string(before.Block()))
			m.write("slotB/vmlinuz", "kernel v0")
			m.write("slotB/initrd.zst", "initramfs v0")
			m.volume = &cutVolume{m.esp, n}
			err := m.update(m.runs(a, false), m.bundle("v2"))
			if done = err == nil; !done && !errors.Is(err, errCut) {
				t.Fatalf("%v, cut at write %d: %v", before, n, err)
			}
			if slot, version := m.start(); version == "" || done && version != "v2" {
				t.Errorf("%v, cut at write %d: slot %s starts with %q", before, n, slot, version)
			}
		}
	}
}
