package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// iso makes a disk that runs from memory, for CDs, sticks and machines without a disk.
// It has the skeleton of the disk image, so that a machine can install itself from it.
func (b *builder) iso(ctx context.Context, s system, skeleton string) (string, error) {
	if err := b.tool(ctx, "zstd", "-q", fmt.Sprintf("-%d", min(b.level, 9)), skeleton, "-o", "skeleton.zst"); err != nil {
		return "", err
	}
	packed, err := os.ReadFile(filepath.Join(b.work, "skeleton.zst"))
	if err != nil {
		return "", err
	}
	early := filepath.Join(b.work, "early.cfg")
	if err = os.WriteFile(early, b.text("early.cfg"), 0o644); err != nil {
		return "", err
	}
	efi, err := b.isoEFI(ctx, early)
	if err != nil {
		return "", err
	}
	content := []file{
		{"boot/efi.img", efi},
		{"boot/grub.cfg", b.text("iso.cfg")},
		{"slotA/vmlinuz", s.vmlinuz},
		{"slotA/initrd.zst", s.slotInitrd()},
		{"install/disk.img.zst", packed}, // early.cfg finds the medium by it
	}
	iso := filepath.Join(b.work, "skep.iso")
	args := []string{
		"-as", "mkisofs", "-quiet", "-R", "-J", "-V", "SWARM", "-o", iso,
		"--set_all_file_dates", epoch.Format("20060102150405") + "00", "--modification-date=" + epoch.Format("20060102150405") + "00",
	}
	if b.target.bios {
		bios, err := b.mkimage(ctx, "i386-pc", "i386-pc-eltorito", "/boot", early, biosModules+" iso9660 part_msdos "+bootModules)
		if err != nil {
			return "", err
		}
		mbr, err := b.pkg(ctx, "grub-pc-bin", "")
		if err != nil {
			return "", err
		}
		content = append(content, file{"boot/eltorito.img", bios})
		args = append(args, "-b", "boot/eltorito.img", "-no-emul-boot", "-boot-load-size", "4", "-boot-info-table", "--grub2-boot-info",
			"--grub2-mbr", mbr+"/usr/lib/grub/i386-pc/boot_hybrid.img", "-eltorito-alt-boot")
	}
	root := filepath.Join(b.work, "iso")
	for _, f := range content {
		path := filepath.Join(root, f.path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, f.data, 0o644)); err != nil {
			return "", err
		}
	}
	if err := b.tool(ctx, "xorriso", append(args, "-e", "boot/efi.img", "-no-emul-boot", "--protective-msdos-label", root)...); err != nil {
		return "", err
	}
	return iso, endISO(iso)
}

// endISO makes the file end one block of zeros after its volume. An archive with the node
// file can be put there.
func endISO(path string) error {
	const block, volumeSpaceSize = 2048, 16*2048 + 80
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	var blocks [4]byte
	if _, err = f.ReadAt(blocks[:], volumeSpaceSize); err == nil {
		size := int64(binary.LittleEndian.Uint32(blocks[:])) * block
		err = errors.Join(f.Truncate(size), f.Truncate(size+block))
	}
	return errors.Join(err, f.Close())
}

// isoEFI is the file system that UEFI starts a CD from.
func (b *builder) isoEFI(ctx context.Context, early string) ([]byte, error) {
	grub := b.target.grub
	program, err := b.mkimage(ctx, grub, grub, "/boot", early, "efi_gop iso9660 part_msdos "+bootModules)
	if err != nil {
		return nil, err
	}
	fat := filepath.Join(b.work, "efi.img")
	if err := b.tool(ctx, "mkfs.vfat", "--invariant", "-C", "-F", "12", "-n", "SWARMESP", "-i", "53574d03", fat, "2880"); err != nil {
		return nil, err
	}
	if err := b.mcopy(ctx, fat, []file{{b.target.removable(), program}}); err != nil {
		return nil, err
	}
	return os.ReadFile(fat)
}
