package upgrade_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"

	"skep/appliance/boot/upgrade"
)

const grub, shim = "grubx64.efi", "BOOTX64.EFI"

// cutOff is a volume that loses its power after some replacements.
type cutOff struct {
	upgrade.Volume
	left int
}

func (c *cutOff) Replace(name string, data []byte) error {
	if c.left--; c.left < 0 {
		return errors.New("no power")
	}
	return c.Volume.Replace(name, data)
}

// withLoaders is a machine whose image had loaders of version 1 and no stamps.
func withLoaders(t *testing.T) *machine {
	t.Helper()
	m := newMachine(t)
	m.write("EFI/BOOT/"+grub, grub+" 1")
	m.write("EFI/BOOT/"+shim, shim+" 1")
	return m
}

// carrying is a run of a system that has loaders.
type carrying struct {
	version, stamp int
	sick           bool
	before         func(context.Context) error
}

func (m *machine) run(c carrying) {
	m.t.Helper()
	dir := m.t.TempDir()
	z, err := zstd.NewWriter(nil)
	for _, name := range []string{grub, shim} {
		err = errors.Join(err,
			os.WriteFile(filepath.Join(dir, name+".zst"), z.EncodeAll(fmt.Appendf(nil, "%s %d", name, c.version), nil), 0o600),
			os.WriteFile(filepath.Join(dir, name+".stamp"), fmt.Appendln(nil, c.stamp), 0o600))
	}
	if err != nil {
		m.t.Fatal(err)
	}
	synctest.Test(m.t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		_ = upgrade.New(upgrade.Config{
			Booted: upgrade.Booted{Slot: a}, Dir: m.dir, Marker: m.marker(), Loaders: dir, BeforeLoader: c.before,
			With:   func(_ context.Context, do func(upgrade.Volume) error) error { return do(m.volume) },
			Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		}).Run(ctx, func() error {
			if c.sick {
				return errors.New("sick")
			}
			return nil
		})
	})
}

func (m *machine) wantLoaders(grubVersion, shimVersion int) {
	m.t.Helper()
	for name, version := range map[string]int{grub: grubVersion, shim: shimVersion} {
		if got, err := m.esp.ReadFile("EFI/BOOT/" + name); string(got) != fmt.Sprintf("%s %d", name, version) {
			m.t.Errorf("the ESP has %q, %v; want version %d", got, err, version)
		}
	}
}

func TestLoaders_OnlyGoForward(t *testing.T) {
	m := withLoaders(t)
	var asked []int
	for _, step := range []struct{ carried, want int }{{1, 1}, {3, 3}, {3, 3}, {2, 3}, {4, 4}} {
		m.run(carrying{version: step.carried, stamp: 100 * step.carried, before: func(context.Context) error {
			asked = append(asked, step.carried)
			return nil
		}})
		m.wantLoaders(step.want, step.want)
	}
	if !slices.Equal(asked, []int{3, 4}) {
		t.Errorf("BeforeLoader was called for versions %v; want 3 and 4", asked)
	}
	m.run(carrying{version: 9, stamp: 400})
	m.wantLoaders(4, 4)
}

func TestLoaders_StayUnlessHealthyAndAllowed(t *testing.T) {
	m := withLoaders(t)
	m.run(carrying{version: 2, stamp: 200, sick: true})
	m.run(carrying{version: 2, stamp: 200, before: func(context.Context) error { return errors.New("no TPM") }})
	m.wantLoaders(1, 1)
	m.run(carrying{version: 2, stamp: 200})
	m.wantLoaders(2, 2)
}

func TestLoaders_SurviveAPowerCutAtEachStep(t *testing.T) {
	for steps, want := range []struct{ grub, shim int }{{1, 1}, {1, 1}, {3, 1}, {3, 1}, {3, 3}} {
		m := withLoaders(t)
		m.volume = &cutOff{Volume: m.esp, left: steps}
		m.run(carrying{version: 3, stamp: 300})
		m.wantLoaders(want.grub, want.shim)
		m.volume = m.esp
		m.run(carrying{version: 1, stamp: 100}) // a rollback
		m.wantLoaders(want.grub, want.shim)
		m.run(carrying{version: 3, stamp: 300})
		m.wantLoaders(3, 3)
	}
}
