package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

const (
	// carriedLoaders is the directory of the initramfs that has shim and GRUB, each as
	// NAME.zst and NAME.stamp.
	carriedLoaders = "/lib/loaders"
	// espLoaders is their directory on the ESP, with NAME and NAME.stamp.
	espLoaders = "EFI/BOOT/"
)

// stamp says which version of a boot loader is on the ESP. It is written before the loader,
// so that not even a power cut lets an older system replace a newer loader.
type stamp struct {
	time int64
	// replaces is the hash of the loader before. While that loader is still there, the
	// replacement is unfinished.
	replaces string
}

// parseStamp returns the oldest possible stamp for a missing or damaged one.
func parseStamp(text []byte) (s stamp) {
	_, _ = fmt.Sscan(string(text), &s.time, &s.replaces)
	return s
}

func (s stamp) text() []byte { return fmt.Appendln(nil, s.time, s.replaces) }

// loader is a boot loader that the running system carries, and the state of its file on the ESP. Both slots
// share that file, so it is only ever replaced by a newer one, and not by a system that was rolled back.
type loader struct {
	name string
	// time and data are the version and the content of the carried loader.
	time int64
	data []byte
	// present and stamp are the loader and its stamp on the ESP.
	present []byte
	stamp   stamp
}

func (l loader) presentHash() string {
	sum := sha256.Sum256(l.present)
	return hex.EncodeToString(sum[:])
}

// newer reports whether the ESP's stamp has to be written.
func (l loader) newer() bool { return l.time > l.stamp.time }

// due reports whether the ESP's loader has to be replaced.
func (l loader) due() bool {
	unfinished := l.time == l.stamp.time && l.stamp.replaces == l.presentHash()
	return (l.newer() || unfinished) && !bytes.Equal(l.data, l.present)
}

// carried returns the loaders in dir, GRUB first: a new shim may refuse an old GRUB, but an
// old shim starts a new one.
func carried(dir string) (all []loader, err error) {
	for _, pattern := range []string{"grub*.efi.zst", "BOOT*.EFI.zst"} {
		paths, _ := filepath.Glob(filepath.Join(dir, pattern))
		for _, path := range paths {
			l := loader{name: strings.TrimSuffix(filepath.Base(path), ".zst")}
			text, err := os.ReadFile(filepath.Join(dir, l.name+".stamp"))
			if err != nil {
				return nil, err
			}
			l.time = parseStamp(text).time
			if l.data, err = readCompressed(path); err != nil {
				return nil, fmt.Errorf("read %s: %w", path, err)
			}
			all = append(all, l)
		}
	}
	return all, nil
}

func readCompressed(path string) ([]byte, error) {
	packed, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r, err := decompressed(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// updateLoaders replaces shim and GRUB on the ESP by those of the running system, where
// these are newer.
func (s *System) updateLoaders(ctx context.Context) error {
	all, err := carried(cmp.Or(s.cfg.Loaders, carriedLoaders))
	if err != nil || len(all) == 0 {
		return err
	}
	due := false
	err = s.with(ctx, func(v Volume, _ Slots) error {
		for i := range all {
			if err := all[i].inspect(v); err != nil {
				return err
			}
			due = due || all[i].due()
		}
		return nil
	})
	// A new loader can change the Secure Boot state, so the TPM must first be prepared for that.
	if err == nil && due && s.cfg.BeforeLoader != nil {
		err = s.cfg.BeforeLoader(ctx)
	}
	if err != nil {
		return err
	}
	return s.with(ctx, func(v Volume, _ Slots) error {
		for _, l := range all {
			if err := l.install(v); err != nil {
				return fmt.Errorf("replace %s: %w", l.name, err)
			}
			if l.due() {
				s.cfg.Logger.InfoContext(ctx, "replaced a boot loader", "file", l.name)
			}
		}
		return nil
	})
}

// inspect reads the loader and its stamp from the ESP. Both may be missing.
func (l *loader) inspect(v Volume) error {
	text, err := v.ReadFile(espLoaders + l.name + ".stamp")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	l.stamp = parseStamp(text)
	if l.present, err = v.ReadFile(espLoaders + l.name); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// install writes the stamp, and then the loader, as far as they are due.
func (l loader) install(v Volume) error {
	if l.newer() {
		if err := v.Replace(espLoaders+l.name+".stamp", stamp{l.time, l.presentHash()}.text()); err != nil {
			return err
		}
	}
	if !l.due() {
		return nil
	}
	return v.Replace(espLoaders+l.name, l.data)
}
