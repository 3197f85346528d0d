package folders

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"skep/admin/mounts"
)

// contentOf returns the archive with a volume's files. It leaves out only the project's own .git: a repository
// inside a folder of data belongs to the data.
func contentOf(v *mounts.Folder, all []*mounts.Path, project string) archive {
	a := archive{source: v.Source, top: ".", hollow: placesOf(v.Inner, v.Source)}
	a.skip = func(rel string, _ bool) bool { return filepath.Join(v.Source, rel) == filepath.Join(project, ".git") }
	if v.File {
		a.top = filepath.Base(v.Source)
	}
	for _, m := range v.Mounts {
		if m.Folder == v && m.Source != v.Source {
			a.dirs = append(a.dirs, mounts.Below(m.Source, v.Source))
		}
		if m.Folder == v && m.Here.Dir && !m.Here.Empty {
			a.points = append(a.points, mountPoints(m, all)...)
		}
	}
	return a
}

// placesOf returns the places below source over which volumes are mounted.
func placesOf(inner []*mounts.Folder, source string) (dirs []string) {
	for _, v := range inner {
		dirs = append(dirs, mounts.Below(v.Source, source))
	}
	return dirs
}

// mountPoints returns the places in a mount's volume at which its service mounts single files. If the folder lacked
// them, a node would make empty files there, and the volume would count as written.
func mountPoints(m *mounts.Path, all []*mounts.Path) (points []string) {
	var targets []string
	for _, o := range all {
		if o.Service == m.Service && o.Here.IsFile() {
			targets = append(targets, o.Target)
		}
	}
	for _, ref := range m.Service.Secrets {
		targets = append(targets, ref.Target)
	}
	for _, ref := range m.Service.Configs {
		targets = append(targets, ref.Target)
	}
	for _, target := range targets {
		if rest, inside := strings.CutPrefix(path.Clean(target), path.Clean(m.Target)+"/"); inside {
			points = append(points, path.Join(m.Folder.Subpath(m.Source), rest))
		}
	}
	return points
}

// measureFirstFiles checks the files of a volume that has yet to get them from this machine, so that an unreadable
// folder fails the deploy before it changes anything.
func (v *volume) measureFirstFiles(in mounts.Input) (err error) {
	if v.Filled || v.From != nil {
		return nil
	}
	if v.size, err = v.content.measure(); err != nil {
		return fmt.Errorf("%s cannot be copied to its volume: %w", v.Key, err)
	}
	if v.size.files > 0 {
		v.Size = v.size.describe()
	}
	// A copy of an SQLite database without its write-ahead log would lack the latest transactions.
	if log, _ := look(v.Source + "-wal"); v.File && log.HasFiles() && !log.Empty {
		return fmt.Errorf("%s-wal has changes that are not in %s yet: open and close the database with sqlite3 first, or mount the directory that contains both files", v.Source, v.Key)
	}
	if file := v.size.openDatabase; file != "" {
		return fmt.Errorf("%s belongs to a running database, so a copy of %s would be damaged: stop the database, and deploy again. "+
			"If it has crashed, start it and stop it once. To start without its data, move the data out of the project", file, v.Key)
	}
	if travelsWhole := v.comparison == arrives && !v.partial; in.Swarm.Restricted && v.size.entries > 1 && !travelsWhole {
		return fmt.Errorf("only an admin may copy %s to its volume: an admin must run the first deploy", v.Key)
	}
	return nil
}

// hasTasks reports whether a service with replicas mounts the volume.
func (v *volume) hasTasks() bool {
	return slices.ContainsFunc(v.Mounts, func(m *mounts.Path) bool { return m.Service.Deploy.Replicas == nil || *m.Service.Deploy.Replicas > 0 })
}
