package blockdev

import (
	"bytes"
	"io"
	"slices"
)

// Content is what a device holds.
type Content struct {
	// Kind is a file system as mount(2) calls it, "luks", "gpt" or "mbr". It is empty for
	// anything else.
	Kind, Label string
	member      member // only with Btrfs
}

// Mountable reports whether the content is a file system to keep data in.
func (c Content) Mountable() bool {
	return c.Kind == "ext4" || c.Kind == "xfs" || c.Kind == "btrfs" || c.Kind == "vfat"
}

// signature is a text at a fixed offset by which a format is known, with the place of its label.
type signature struct {
	kind               string
	at                 int
	magic              string
	labelAt, labelSize int
}

// signatures returns the formats. The first that matches counts: an ISO for sticks and a FAT file
// system also have the mark of a partition table.
func signatures() []signature {
	return []signature{
		{kind: "luks", at: 0, magic: "LUKS\xba\xbe\x00\x02", labelAt: 24, labelSize: 48},
		{kind: "luks", at: 0, magic: "LUKS\xba\xbe"},
		{kind: "iso9660", at: 32768, magic: "\x01CD001", labelAt: 32768 + 40, labelSize: 32},
		{kind: "gpt", at: 512, magic: "EFI PART"},
		{kind: "gpt", at: 4096, magic: "EFI PART"},
		{kind: "udf", at: 32768, magic: "\x00BEA01"},
		{kind: "xfs", at: 0, magic: "XFSB", labelAt: 108, labelSize: 12},
		{kind: "ext4", at: 1024 + 56, magic: "\x53\xef", labelAt: 1024 + 120, labelSize: 16},
		{kind: "btrfs", at: 65536 + 64, magic: "_BHRfS_M", labelAt: 65536 + 299, labelSize: 256},
		{kind: "vfat", at: 54, magic: "FAT1", labelAt: 43, labelSize: 11},
		{kind: "vfat", at: 82, magic: "FAT32", labelAt: 71, labelSize: 11},
		{kind: "mbr", at: 510, magic: "\x55\xaa"},
	}
}

// Probe returns what the beginning of a device shows.
func Probe(r io.ReaderAt) Content {
	head := make([]byte, 68<<10)
	_, _ = r.ReadAt(head, 0) // what cannot be read matches nothing
	for _, s := range signatures() {
		if bytes.HasPrefix(head[s.at:], []byte(s.magic)) {
			label, _, _ := bytes.Cut(head[s.labelAt:s.labelAt+s.labelSize], []byte{0})
			if s.kind == "vfat" && clean(label) == "NO NAME" {
				label = nil
			}
			c := Content{Kind: s.kind, Label: clean(label)}
			if s.kind == "btrfs" {
				c.member = memberOf(head)
			}
			return c
		}
	}
	return Content{}
}

// IsBlank reports whether a device has never been written, as far as samples show. Formats keep
// their headers at the beginning or, as RAID does, at the end. The samples between them find a
// disk whose headers were wiped by mistake.
func IsBlank(r io.ReaderAt, size int64) (bool, error) { return allBlocks(r, size, isZeros) }

// IsNoise reports whether all samples of a device are random bytes, as on a new volume that its provider
// encrypts, or zeros, which an interrupted formatting leaves. Every format has blocks that are neither.
func IsNoise(r io.ReaderAt, size int64) (bool, error) {
	return allBlocks(r, size, func(b []byte) bool { return isZeros(b) || isRandom(b) })
}

func isZeros(block []byte) bool { return bytes.Count(block, []byte{0}) == len(block) }

// isRandom reports whether no byte is frequent in a block. In a random one each occurs 16 times on
// average, and more than 64 times in less than one of 10^16 blocks.
func isRandom(block []byte) bool {
	var counts [256]int
	for _, b := range block {
		counts[b]++
	}
	return slices.Max(counts[:]) <= 64
}

// allBlocks reports whether all blocks in the samples of a device are blank.
func allBlocks(r io.ReaderAt, size int64, blank func(block []byte) bool) (bool, error) {
	const edge, sample, samples = 4 << 20, 64 << 10, 256
	if size < sample {
		return false, nil
	}
	got := make([]byte, sample)
	var offsets []int64
	for at := int64(0); at < edge; at += sample {
		offsets = append(offsets, at, size-at-sample)
	}
	for i := range int64(samples) {
		offsets = append(offsets, size/samples*i&^(sample-1))
	}
	for _, at := range offsets {
		if at < 0 || at+sample > size {
			continue
		}
		if _, err := r.ReadAt(got, at); err != nil {
			return false, err
		}
		for block := range slices.Chunk(got, blockSize) {
			if !blank(block) {
				return false, nil
			}
		}
	}
	return true, nil
}
