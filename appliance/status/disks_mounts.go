package status

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skep/admin/problems"
)

// A node's data can be spread over several file systems: the data directory, its subdirectories, and single volumes
// may each be a mount. The node watches each of them for failure, and must know what a failure affects. This file
// maps the directories to the mounts that hold them.

// dataDir is a directory with data of the node, which may be on a file system of its own.
type dataDir struct {
	disk problems.Disk
	// real is its path without links.
	real string
}

// dataDirs returns the directories to watch, the data directory first.
func dataDirs(root string, further []string) (dirs []dataDir) {
	all := []problems.Disk{
		{Path: root, Main: true},
		{Path: filepath.Join(root, "volumes"), Volumes: true},
		{Path: filepath.Join(root, "raft"), Raft: true},
		{Path: filepath.Join(root, "images")},
		{Path: filepath.Join(root, "containers")},
	}
	for _, path := range further {
		all = append(all, problems.Disk{Path: path})
	}
	for _, d := range all {
		dirs = append(dirs, dataDir{disk: d, real: realPath(d.Path)})
	}
	return dirs
}

// realPath resolves the symbolic links in a path. It returns the path unchanged if that fails.
func realPath(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

// notMounted is the ID of a mount that has ended.
const notMounted = -1

// mounted is a mount with data of the node.
type mounted struct {
	// disk says what it holds.
	disk  problems.Disk
	point string
	id    int
	// device is the same for all mounts of one file system. Its major number is 0 unless that is on one
	// block device: Btrfs and ZFS may have several, and go on without one.
	device uint64
	// source is what was mounted. For Btrfs that is one of its devices.
	source string
	// readOnly is set if the mount has the option ro, whatever its file system has.
	readOnly bool
}

// mountsOf returns the mounts that hold some directories, and those of single volumes, each once.
func mountsOf(dirs []dataDir, mounts []*mountinfo.Info) (found []mounted) {
	for _, dir := range slices.Concat(dirs, volumeMounts(dirs, mounts)) {
		m := holder(dir.real, mounts)
		if m == nil {
			continue
		}
		if i := slices.IndexFunc(found, func(o mounted) bool { return o.point == m.Mountpoint }); i >= 0 {
			d := &found[i].disk // an earlier directory is on the same mount, which so holds both
			d.Volumes = d.Volumes || dir.disk.Volumes
			d.Raft = d.Raft || dir.disk.Raft
			continue
		}
		found = append(found, mounted{
			disk: dir.disk, point: m.Mountpoint, id: m.ID, device: unix.Mkdev(uint32(m.Major), uint32(m.Minor)), source: m.Source,
			readOnly: slices.Contains(strings.Split(m.Options, ","), "ro"),
		})
	}
	return found
}

// volumeMounts returns the directories of volumes that are mount points. The mounts that a volume's options
// ask for are not among them, because they exist only in containers.
func volumeMounts(dirs []dataDir, mounts []*mountinfo.Info) (own []dataDir) {
	i := slices.IndexFunc(dirs, func(d dataDir) bool { return d.disk.Volumes })
	for _, m := range mounts {
		relative, below := strings.CutPrefix(m.Mountpoint, dirs[i].real+"/")
		name, inside, _ := strings.Cut(relative, "/")
		if below && (inside == "" || inside == "_data") {
			own = append(own, dataDir{disk: problems.Disk{Path: filepath.Join(dirs[i].disk.Path, relative), Volume: name}, real: m.Mountpoint})
		}
	}
	return own
}

// holder returns the mount that has a path, or nil. Of several mounts on one directory the last is on top.
func holder(path string, mounts []*mountinfo.Info) (top *mountinfo.Info) {
	for _, m := range mounts {
		holds := strings.HasPrefix(path+"/", strings.TrimSuffix(m.Mountpoint, "/")+"/")
		if holds && (top == nil || len(m.Mountpoint) >= len(top.Mountpoint)) {
			top = m
		}
	}
	return top
}
