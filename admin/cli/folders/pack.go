package folders

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/exec/filetree"
	"skep/store/labelspec"
)

// This file reads the local files that a deployment sends. Read-only files "travel" with a service: they are packed
// into secrets, within a size limit for each service (see trees.go). The first files of a new volume are only
// measured here, and are copied by [Plan.Fill]. Both happen before the swarm is changed, so an unreadable or
// oversized folder fails the deployment early.

// packer groups the methods of a plan that read and pack the files of this machine.
type packer struct{ *Plan }

// readDisk packs the files that travel, and measures those that volumes are to get.
func (p packer) readDisk() error {
	packed, err := p.packTrees()
	if err != nil {
		return err
	}
	for _, v := range p.volumes {
		if err = versioner(p).carry(v, packed); err != nil {
			return err
		}
		// The remaining checks are for volumes that get their first files from this machine.
		if v.filled || v.local || v.from != nil {
			continue
		}
		if v.size, err = p.contentOf(v).measure(); err != nil {
			return fmt.Errorf("%s cannot be copied to its volume: %w", p.key(v.source), err)
		}
		if log := unmergedLog(v); log != "" {
			return fmt.Errorf("%s has changes that %s lacks: open and close the database with sqlite3 first, or mount the folder that has both", log, p.key(v.source))
		}
		if p.swarm.restricted && v.size.entries > 1 && v.comparison != arrives {
			return fmt.Errorf("only an admin may copy %s to its volume, which the first deployment does", p.key(v.source))
		}
	}
	return nil
}

// unmergedLog returns the path of SQLite's write-ahead log beside a volume's single file, or "" if there is none or
// it is empty. A copy of the database without that log would lack its latest transactions.
func unmergedLog(v *volume) string {
	if log, _ := look(v.source + "-wal"); v.file && log.hasFiles() && !log.empty {
		return v.source + "-wal"
	}
	return ""
}

// packTrees packs the mounts that become read-only files. It returns the compressed size for each service.
func (p packer) packTrees() (map[*types.ServiceConfig]int, error) {
	fresh := map[string][]part{}               // by source, so that a path is packed only once
	sums := map[*types.ServiceConfig]*totals{} // before compression
	packed := map[*types.ServiceConfig]int{}
	for _, m := range p.mounts {
		if m.kind != asFiles {
			continue
		}
		a := archive{source: m.source, top: filetree.Top, hollow: p.hollow(m.source), timeless: true, skip: func(rel string) bool { return path.Base(rel) == ".git" }}
		size, err := a.measure()
		if err != nil {
			return nil, fmt.Errorf("%s cannot travel with the stack: %w", p.key(m.source), err)
		}
		if sums[m.service] == nil {
			sums[m.service] = &totals{}
		}
		sum := sums[m.service]
		sum.add(size)
		if !(filetree.Usage{Size: sum.bytes, Entries: sum.entries}).Fits() {
			return nil, p.tooLarge(m, sum)
		}
		m.tree = &tree{size: size}
		if err = p.packTree(m, a, fresh); err != nil {
			return nil, fmt.Errorf("%s cannot travel with the stack: %w", p.key(m.source), err)
		}
		packed[m.service] += m.tree.packed()
		if packed[m.service] > filetree.MaxPacked {
			return nil, p.tooLarge(m, sum)
		}
	}
	return packed, nil
}

// packTree sets the secrets of a mount. If the deployed service already has the same files, it keeps its secrets,
// and so is not restarted. fresh has the parts of the paths that were packed so far.
func (p packer) packTree(m *mount, a archive, fresh map[string][]part) (err error) {
	if m.tree.sum, err = a.sum(p.Dir); err != nil {
		return err
	}
	if p.runningLabel(m, labelspec.FilesSum) == m.tree.sum {
		m.tree.parts = p.runningParts(m.service.Name, plain(m.target))
		return nil
	}
	if fresh[m.source] == nil {
		fresh[m.source], err = p.pack(a)
	}
	m.tree.parts = fresh[m.source]
	return err
}

func (p packer) tooLarge(m *mount, sum *totals) error {
	return fmt.Errorf("service %s reads %s, but only %d MiB in %d entries can travel with it, or %d MiB when compressed. The largest are %s. "+
		"Put them into the image, or have the folder copied to a volume with x-skep: {%s: {as: volume}}",
		m.service.Name, sum.describe(), filetree.MaxSize>>20, filetree.MaxEntries, filetree.MaxPacked>>20, sum.listLargest(), p.key(m.source))
}

// hollow returns the places below a path over which other volumes are mounted.
func (p *Plan) hollow(source string) (dirs []string) {
	for _, v := range p.inner(source) {
		dirs = append(dirs, below(v.source, source))
	}
	return dirs
}

// contentOf returns the archive with a volume's files. It leaves out only the project's own .git: a repository
// inside a folder of data belongs to the data.
func (p *Plan) contentOf(v *volume) archive {
	a := archive{source: v.source, top: ".", hollow: p.hollow(v.source), points: v.points}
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

// mountPoints returns the places in a folder's volume at which services mount single files. If the folder
// lacked them, a node would make empty files there, and the volume would count as written.
func (p packer) mountPoints(v *volume) (points []string) {
	for _, m := range p.mounts {
		if m.volume != v || !m.here.dir || m.here.empty {
			continue
		}
		var targets []string
		for _, o := range p.mounts {
			if o.service == m.service && o.here.exists && !o.here.dir {
				targets = append(targets, o.target)
			}
		}
		for _, ref := range m.service.Secrets {
			targets = append(targets, ref.Target)
		}
		for _, ref := range m.service.Configs {
			targets = append(targets, ref.Target)
		}
		for _, target := range targets {
			if rest, inside := strings.CutPrefix(path.Clean(target), path.Clean(m.target)+"/"); inside {
				points = append(points, path.Join(v.subpath(m.source), rest))
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(points)))
}
