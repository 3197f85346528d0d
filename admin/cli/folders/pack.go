package folders

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"

	"skep/admin/api"
	"skep/exec/filetree"
)

// tree is a path of this machine, packed to travel.
type tree struct {
	size  totals
	parts []part
}

// part is a secret. Its name depends on its data, so a change makes another one.
type part struct {
	name string
	data []byte
}

// readDisk packs the files that travel, and measures those that volumes are to get.
func (p *Plan) readDisk() (err error) {
	if err = p.packTrees(); err != nil {
		return err
	}
	for _, v := range p.volumes {
		if v.filled || v.local {
			continue
		}
		if v.size, err = p.contentOf(v).measure(); err != nil {
			return fmt.Errorf("%s cannot be copied to its volume: %w", p.key(v.source), err)
		}
		if log := unmergedLog(v); log != "" {
			return fmt.Errorf("%s has changes that %s lacks: open and close the database with sqlite3 first, or mount the folder that has both", log, p.key(v.source))
		}
		if p.swarm.restricted && v.size.entries > 1 {
			return fmt.Errorf("only an admin may copy %s to its volume, which the first deployment does", p.key(v.source))
		}
	}
	return nil
}

// unmergedLog returns the log of SQLite beside the file of a volume, if that is not empty.
func unmergedLog(v *volume) string {
	if log, _ := look(v.source + "-wal"); v.file && log.hasFiles() && !log.empty {
		return v.source + "-wal"
	}
	return ""
}

func (p *Plan) packTrees() error {
	trees, sums, packed := map[string]*tree{}, map[string]*totals{}, map[string]int{}
	for _, m := range p.mounts {
		if m.kind != asFiles {
			continue
		}
		a := archive{source: m.source, top: filetree.Top, hollow: p.hollow(m.source), timeless: true, skip: func(rel string) bool { return path.Base(rel) == ".git" }}
		size, err := a.measure()
		if err != nil {
			return fmt.Errorf("%s cannot travel with the stack: %w", p.key(m.source), err)
		}
		name := m.service.Name
		if sums[name] == nil {
			sums[name] = &totals{}
		}
		if sums[name].add(size); !(filetree.Usage{Size: sums[name].bytes, Entries: sums[name].entries}).Fits() {
			return p.tooLarge(m, sums[name])
		}
		if trees[m.source] == nil {
			trees[m.source] = &tree{size: size}
			if trees[m.source].parts, err = p.pack(a); err != nil {
				return fmt.Errorf("%s cannot travel with the stack: %w", p.key(m.source), err)
			}
		}
		m.tree = trees[m.source]
		for _, each := range m.tree.parts {
			packed[name] += len(each.data)
		}
		if packed[name] > filetree.MaxPacked {
			return p.tooLarge(m, sums[name])
		}
	}
	return nil
}

func (p *Plan) tooLarge(m *mount, sum *totals) error {
	return fmt.Errorf("service %s reads %s, but only %d MiB in %d entries can travel with it, or %d MiB when compressed. The largest are %s. "+
		"Put them into the image, or have the folder copied once to a volume with x-skep: {%s: {as: volume}}",
		m.service.Name, sum.describe(), filetree.MaxSize>>20, filetree.MaxEntries, filetree.MaxPacked>>20, sum.listLargest(), p.key(m.source))
}

func (p *Plan) pack(a archive) (parts []part, _ error) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if err := errors.Join(a.write(w), w.Close()); err != nil {
		return nil, err
	}
	for data := range slices.Chunk(packed.Bytes(), filetree.PartSize) {
		parts = append(parts, part{api.PartName(p.Name, data), data})
	}
	return parts, nil
}

// hollow returns the places below a path over which other volumes are mounted.
func (p *Plan) hollow(source string) (dirs []string) {
	for _, v := range p.inner(source) {
		dirs = append(dirs, below(v.source, source))
	}
	return dirs
}

// contentOf returns the first files of a volume. A repository in a folder of data is data, too.
func (p *Plan) contentOf(v *volume) archive {
	a := archive{source: v.source, top: ".", hollow: p.hollow(v.source)}
	a.skip = func(rel string) bool { return filepath.Join(v.source, rel) == filepath.Join(p.Dir, ".git") }
	if v.file {
		a.top = filepath.Base(v.source)
	}
	for _, m := range p.mounts {
		if m.volume == v && m.source != v.source {
			a.dirs = append(a.dirs, below(m.source, v.source))
		}
	}
	return a
}
