package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

const (
	biosModules = "biosdisk vbe"
	bootModules = "part_gpt fat normal linux loadenv test echo configfile search search_fs_file probe serial " +
		"terminal boot minicmd ls cat reboot halt sleep video gfxterm all_video"
)

// mkimage makes a GRUB for BIOS with these modules in it. The tool is of the same release as the
// modules, so it runs with that release's libraries, whatever this machine has.
func (b *builder) mkimage(ctx context.Context, format, prefix, config, names string) ([]byte, error) {
	root, err := b.pkg(ctx, "grub-pc-bin", "")
	if err != nil {
		return nil, err
	}
	var libraries []string
	for _, name := range []string{"libc6", "liblzma5", "libdevmapper", "libselinux1", "libudev1", "libpcre2-8-0", "libcap2"} {
		var lib string
		lib, err = b.pkg(ctx, name, "")
		if err != nil {
			return nil, err
		}
		libraries = append(libraries, lib+"/usr/lib/x86_64-linux-gnu", lib+"/lib/x86_64-linux-gnu")
	}
	common, err := b.pkg(ctx, "grub-common", "")
	if err != nil {
		return nil, err
	}
	out := filepath.Join(b.work, "grub."+format)
	args := []string{
		"--library-path", strings.Join(libraries, ":"), common + "/usr/bin/grub-mkimage",
		"-d", root + "/usr/lib/grub/i386-pc", "-O", format, "-p", prefix, "-o", out,
	}
	if config != "" {
		args = append(args, "-c", config)
	}
	loader := libraries[0] + "/ld-linux-x86-64.so.2"
	if err := b.tool(ctx, loader, append(args, strings.Fields(names)...)...); err != nil {
		return nil, err
	}
	return os.ReadFile(out)
}

// biosBoot writes what a BIOS starts: boot code in the first sector, which loads the rest
// from the sector first on. Each part is told where the next one is.
func (b *builder) biosBoot(ctx context.Context, disk io.WriterAt, core []byte, first int64) error {
	boot, err := b.read(ctx, "grub-pc-bin", "usr/lib/grub/i386-pc/boot.img")
	if err != nil {
		return err
	}
	if len(boot) != 512 || len(core) < 1024 || len(core) > mib {
		return fmt.Errorf("GRUB has %d bytes of boot code and %d more; want 512, and at most %d", len(boot), len(core), mib)
	}
	binary.LittleEndian.PutUint64(boot[0x5c:], uint64(first))
	copy(boot[0x66:], []byte{0x90, 0x90}) // take the drive that the BIOS names
	binary.LittleEndian.PutUint64(core[0x1f4:], uint64(first)+1)
	if _, err = disk.WriteAt(boot[:440], 0); err != nil {
		return err
	}
	_, err = disk.WriteAt(core, first*512)
	return err
}
