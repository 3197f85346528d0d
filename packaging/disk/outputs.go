package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// epoch is the time of every file in an image.
var epoch = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// outputs builds everything that is published, and the list of their hashes.
func (b *builder) outputs(ctx context.Context) error {
	s, err := b.system(ctx)
	if err != nil {
		return err
	}
	disk, err := b.skeleton(ctx, s)
	if err != nil {
		return err
	}
	iso, err := b.iso(ctx, s, disk)
	if err != nil {
		return err
	}
	if err = b.fill(ctx, disk, s); err != nil {
		return err
	}
	name := "skep-" + b.version + "-" + b.target.arch
	if err := b.tool(ctx, "zstd", "-q", "-T0", fmt.Sprintf("-%d", min(b.level, 17)), disk, "-o", disk+".zst"); err != nil {
		return err
	}
	// Its clusters are not compressed, so that skep image config can change them.
	if err := b.tool(ctx, "qemu-img", "convert", "-O", "qcow2", disk, disk+".qcow2"); err != nil {
		return err
	}
	if err := b.tool(ctx, "qemu-img", "resize", "-q", disk+".qcow2", "32G"); err != nil {
		return err
	}
	results := []struct{ from, name string }{
		{disk + ".zst", name + ".img.zst"},
		{disk + ".qcow2", name + ".qcow2"},
		{iso, name + ".iso"},
	}
	names := []string{"vmlinuz", "initrd.zst"}
	if s.microcode != nil {
		names = append(names, "microcode.cpio")
	}
	for _, r := range results {
		if err := os.Rename(r.from, filepath.Join(b.out, r.name)); err != nil {
			return err
		}
		names = append(names, r.name)
	}
	return errors.Join(b.write(s), b.sums(names))
}

// write puts the kernel and the initramfs where a network boot or a test takes them.
func (b *builder) write(s system) error {
	microcode := filepath.Join(b.out, "microcode.cpio")
	err := os.RemoveAll(microcode) // that of another build must not get into an update
	if err == nil && s.microcode != nil {
		err = os.WriteFile(microcode, s.microcode, 0o644)
	}
	return errors.Join(err,
		os.WriteFile(filepath.Join(b.out, "vmlinuz"), s.vmlinuz, 0o644),
		os.WriteFile(filepath.Join(b.out, "initrd.zst"), s.initrd, 0o644))
}

func (b *builder) sums(names []string) error {
	var list strings.Builder
	for _, name := range names {
		f, err := os.Open(filepath.Join(b.out, name))
		if err != nil {
			return err
		}
		h := sha256.New()
		_, err = io.Copy(h, f)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		fmt.Fprintf(&list, "%x  %s\n", h.Sum(nil), name)
	}
	return os.WriteFile(filepath.Join(b.out, "SHA256SUMS"), []byte(list.String()), 0o644)
}

// manifest says what is in a slot, as that of an update does.
func (b *builder) manifest(s system) ([]byte, error) {
	hash := func(b []byte) string { sum := sha256.Sum256(b); return hex.EncodeToString(sum[:]) }
	text, err := json.MarshalIndent(map[string]any{
		"version":      b.version,
		"architecture": b.target.arch,
		"sha256":       map[string]string{"vmlinuz": hash(s.vmlinuz), "initrd.zst": hash(s.slotInitrd())},
	}, "", "  ")
	return append(text, '\n'), err
}
