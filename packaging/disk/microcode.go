package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// The files in which the kernel looks for microcode, before it unpacks the initramfs.
const (
	intelMicrocode = "kernel/x86/microcode/GenuineIntel.bin"
	amdMicrocode   = "kernel/x86/microcode/AuthenticAMD.bin"
)

// hasMicrocode reports whether the image has microcode. Virtual machines get it from their host.
func (b *builder) hasMicrocode() bool { return b.target.microcode && !b.cloud }

// microcode returns the uncompressed archive that precedes the initramfs, or nil.
func (b *builder) microcode(ctx context.Context) ([]byte, error) {
	if !b.hasMicrocode() {
		return nil, nil
	}
	var packages []fs.FS
	for _, name := range []string{"intel-microcode", "amd64-microcode"} {
		root, err := b.pkg(ctx, name, "")
		if err != nil {
			return nil, err
		}
		packages = append(packages, os.DirFS(root+"/usr/lib/firmware"))
	}
	intel, err := findFirmware(packages, []string{"intel-ucode/*"}, b.extras.Omits)
	if err != nil {
		return nil, err
	}
	amd, err := findFirmware(packages, []string{"amd-ucode/*.bin"}, b.extras.Omits)
	if err != nil {
		return nil, err
	}
	if len(intel) == 0 || len(amd) == 0 {
		return nil, fmt.Errorf("the packages have %d files of microcode for Intel and %d for AMD in usr/lib/firmware; want both", len(intel), len(amd))
	}
	return microcodeArchive(intel, amd)
}

func microcodeArchive(intel, amd []file) ([]byte, error) {
	updates, err := intelUpdates(intel)
	if err != nil {
		return nil, err
	}
	var containers []byte
	for _, f := range amd {
		containers = append(containers, f.data...)
	}
	var w bytes.Buffer
	a := newArchive(&w)
	// The processor reads an update in place, at a multiple of 16 bytes. The zeros move it there.
	a.file(intelMicrocode+"\x00\x00\x00\x00", 0o644, bytes.Join(updates, nil))
	a.file(amdMicrocode, 0o644, containers)
	err = a.close()
	return append(w.Bytes(), make([]byte, -w.Len()&511)...), err
}

// intelUpdates returns the updates in Intel's files, each once. There is a file for each
// processor, and one update often serves several.
func intelUpdates(files []file) (updates [][]byte, err error) {
	const headerSize, sizeOffset, defaultSize = 48, 32, 2048
	for _, f := range files {
		for rest := f.data; len(rest) > 0; {
			size := 0
			if len(rest) >= headerSize && binary.LittleEndian.Uint32(rest) == 1 {
				if size = int(binary.LittleEndian.Uint32(rest[sizeOffset:])); size == 0 {
					size = defaultSize
				}
			}
			if size < headerSize || size > len(rest) {
				return nil, fmt.Errorf("%s has no whole microcode update at byte %d", f.path, len(f.data)-len(rest))
			}
			update := rest[:size]
			if !slices.ContainsFunc(updates, func(u []byte) bool { return bytes.Equal(u, update) }) {
				updates = append(updates, update)
			}
			rest = rest[size:]
		}
	}
	return updates, nil
}
