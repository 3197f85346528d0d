package main

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
)

// signedConfig is where Debian's signed GRUB looks for its configuration.
const signedConfig = "EFI/debian/grub.cfg"

// loader is one of the two signed programs that UEFI starts.
type loader struct {
	file // with its path on the ESP
	// stamp orders its versions. It is the time of the file in Debian's package.
	stamp []byte
}

// loaders returns shim and GRUB.
func (b *builder) loaders(ctx context.Context) ([]loader, error) {
	t := b.target
	var all []loader
	for _, l := range []struct{ pkg, from, to string }{
		{"shim-signed", "usr/lib/shim/shim" + t.efi + ".efi.signed", t.removable()},
		{"grub-efi-" + t.arch + "-signed", "usr/lib/grub/" + t.grub + "-signed/grub" + t.efi + ".efi.signed", "EFI/BOOT/grub" + t.efi + ".efi"},
	} {
		root, err := b.pkg(ctx, l.pkg+t.suffix(), "")
		if err != nil {
			return nil, err
		}
		info, err := os.Stat(filepath.Join(root, l.from))
		if err != nil {
			return nil, err
		}
		data, err := os.ReadFile(filepath.Join(root, l.from))
		if err != nil {
			return nil, err
		}
		all = append(all, loader{file{l.to, data}, fmt.Appendln(nil, info.ModTime().Unix())})
	}
	return all, nil
}

// carryLoaders adds shim and GRUB to the initramfs. From there package upgrade brings them
// to the ESP of a machine that was updated.
func (b *builder) carryLoaders(ctx context.Context, a *archive) error {
	loaders, err := b.loaders(ctx)
	if err != nil {
		return err
	}
	for _, l := range loaders {
		packed, err := b.compress(ctx, l.data)
		if err != nil {
			return err
		}
		name := "lib/loaders/" + path.Base(l.path)
		a.file(name+".zst", 0o644, packed)
		a.file(name+".stamp", 0o644, l.stamp)
	}
	return nil
}
