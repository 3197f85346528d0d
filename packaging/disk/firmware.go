package main

import (
	"context"
	"crypto/sha256"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// firmware adds the firmware that the modules name in their modinfo, as far as the chosen
// packages have it. The modules are files in dir.
func (b *builder) firmware(ctx context.Context, a *archive, dir string, modules []string) error {
	modules = slices.DeleteFunc(slices.Clone(modules), func(m string) bool { return !strings.HasPrefix(m, "kernel/drivers/") })
	out, err := b.debian.run(ctx, dir, "modinfo", append([]string{"-F", "firmware"}, modules...)...)
	if err != nil {
		return err
	}
	var packages []fs.FS
	for _, name := range b.extras.Firmware {
		var root string
		if root, err = b.pkg(ctx, name, ""); err != nil {
			return err
		}
		packages = append(packages, os.DirFS(root+"/usr/lib/firmware"))
	}
	found, err := findFirmware(packages, strings.Split(strings.TrimSpace(out), "\n"), b.extras.Omits)
	if err != nil {
		return err
	}
	return b.addFirmware(ctx, a, found)
}

// findFirmware returns the files that match one of the patterns, each once and sorted. A
// symbolic link is returned with the content of its target.
func findFirmware(packages []fs.FS, patterns []string, omit func(string) bool) ([]file, error) {
	var found []file
	for _, pattern := range patterns {
		for _, p := range packages {
			names, err := fs.Glob(p, pattern)
			if err != nil {
				return nil, err
			}
			for _, name := range slices.DeleteFunc(names, omit) {
				if info, err := fs.Stat(p, name); err != nil || info.IsDir() {
					continue // a link may lead into a package that was not chosen
				}
				data, err := fs.ReadFile(p, name)
				if err != nil {
					return nil, err
				}
				found = append(found, file{name, data})
			}
		}
	}
	slices.SortStableFunc(found, func(a, b file) int { return strings.Compare(a.path, b.path) })
	return slices.CompactFunc(found, func(a, b file) bool { return a.path == b.path }), nil
}

// addFirmware compresses each file, because the initramfs stays in memory. Files with equal
// content become links.
func (b *builder) addFirmware(ctx context.Context, a *archive, found []file) error {
	preset := "--lzma2=preset=6e,dict=2MiB"
	if b.level < 10 {
		preset = "-0"
	}
	first := map[[sha256.Size]byte]string{}
	for _, f := range found {
		name, sum := "lib/firmware/"+f.path+".xz", sha256.Sum256(f.data)
		if target, ok := first[sum]; ok {
			a.link(name, "/"+target)
			continue
		}
		first[sum] = name
		packed, err := filter(ctx, f.data, "xz", "-T1", "--check=crc32", preset) // the kernel knows no other check
		if err != nil {
			return err
		}
		a.file(name, 0o644, packed)
	}
	return nil
}
