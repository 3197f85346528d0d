package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// copyright returns the terms of the binary and of what is Debian's in the image, and the exact versions.
func (b *builder) copyright(ctx context.Context) ([]file, error) {
	t := b.target
	names := []string{"linux-image-", "shim-signed", "grub-common", "ca-certificates", "libc6", "e2fsck-static"}
	if !b.cloud {
		names = append(names, b.extras.Firmware...)
	}
	if b.hasMicrocode() {
		names = append(names, "intel-microcode", "amd64-microcode")
	}
	suffixes := map[string]string{"linux-image-": b.kernelSuffix(), "shim-signed": t.suffix()}
	files, err := b.binaryNotices()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		root, err := b.pkg(ctx, name, suffixes[name])
		if err != nil {
			return nil, err
		}
		found, err := filepath.Glob(root + "/usr/share/doc/*/copyright")
		if err != nil || len(found) != 1 {
			return nil, fmt.Errorf("%s has %d files named copyright; want 1", root, len(found))
		}
		terms, err := os.ReadFile(found[0])
		if err != nil {
			return nil, err
		}
		files = append(files, file{"copyright/" + strings.TrimSuffix(name, "-image-"), terms})
	}
	packages := []byte("# The image was made of these Debian packages. Their sources are at snapshot.debian.org.\n")
	for _, p := range slices.SortedFunc(maps.Values(b.debian.used), byName) {
		packages = fmt.Appendln(packages, p)
	}
	return append(files, file{"copyright/packages", packages}), nil
}

// binaryNotices returns the licences of what is linked into the binary, and its bill of materials.
func (b *builder) binaryNotices() ([]file, error) {
	if !b.notices {
		return nil, nil
	}
	var files []file
	for _, suffix := range []string{".notices.txt", ".cdx.json"} {
		text, err := os.ReadFile(b.binary + suffix)
		if err != nil {
			return nil, err
		}
		files = append(files, file{"copyright/skep" + suffix, text})
	}
	return files, nil
}
