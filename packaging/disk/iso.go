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
	// GRUB looks for it in the ISO's own file system on a CD, and in that for UEFI on a stick.
	config := file{signedConfig, b.text("early.cfg")}
	efi, err := b.isoEFI(ctx, config)
	if err != nil {
		return "", err
	}
	content := []file{
		config,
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
		bios, err := b.mkimage(ctx, "i386-pc-eltorito", "/boot", early, biosModules+" iso9660 part_msdos "+bootModules)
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
	// On a stick, firmware looks for a partition, and need not read the boot catalogue of a CD.
	args = append(args, "-e", "boot/efi.img", "-no-emul-boot", "-efi-boot-part", "--efi-boot-image", "--protective-msdos-label", root)
	if err := b.tool(ctx, "xorriso", args...); err != nil {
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

// isoEFI returns the file system that UEFI starts the medium from. It has the same signed loaders as a disk.
func (b *builder) isoEFI(ctx context.Context, config file) ([]byte, error) {
	loaders, err := b.loaders(ctx)
	if err != nil {
		return nil, err
	}
	content := []file{config}
	size := mib / 4 // for the file system itself
	for _, l := range loaders {
		content = append(content, l.file)
		size += len(l.data)
	}
	fat := filepath.Join(b.work, "efi.img")
	kib := size / 1024 &^ 63 // mtools wants whole tracks
	if err := b.tool(ctx, "mkfs.vfat", "--invariant", "-C", "-F", "12", "-n", "SWARMESP", "-i", "53574d03", fat, fmt.Sprint(kib)); err != nil {
		return nil, err
	}
	if err := b.mcopy(ctx, fat, content); err != nil {
		return nil, err
	}
	return os.ReadFile(fat)
}
