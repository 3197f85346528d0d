package status

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/sys/mountinfo"

	"skep/admin/config"
	"skep/admin/problems"
	"skep/store/durable"
	"skep/store/errkind"
)

// A disk that is not mounted after a boot leaves an empty directory, in which a database would begin anew. The node
// therefore remembers the mount points at which it has seen its volumes, its containers' folders, or a disk of fstab.
// While one has no mount, nothing is created or started there. A mount ends that, and so does the user's word. Files in
// the directory end it too, because the user has moved the data there, unless fstab still has a disk for it.

// awaitedTime is how long an absent disk is a problem after it has held up a start.
const awaitedTime = time.Minute

// ErrVolumesReturned says that a disk with volumes has come late. The node reads its volumes only when it starts.
var ErrVolumesReturned = errors.New("a disk with volumes is mounted again")

// Expected is a node's memory of its disks. The nil value expects none.
type Expected struct {
	file, dataDir string
	further       []string
	listed        func() []string
	// volumes is the directory of the volumes, without links.
	volumes string

	// looking is held while the disks are read and the file is written. It guards the next three fields.
	looking      sync.Mutex
	known, saved []string
	// unread are the mount points of volumes that were absent when the node started.
	unread []string

	mu              sync.Mutex
	absent, devices []string
	returned        bool
	unsaved         error
	// awaited has the last time that each absent disk has held up a start.
	awaited map[string]time.Time
}

// OpenExpected reads the mount points in a file, and looks which are absent. further is [Disks.Further], and listed
// returns the directories on which the system mounts something at each boot.
func OpenExpected(file, dataDir string, further []string, listed func() []string) *Expected {
	e := &Expected{file: file, dataDir: dataDir, further: further, listed: listed, awaited: map[string]time.Time{}, volumes: realPath(filepath.Join(dataDir, "volumes"))}
	if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &e.saved) == nil {
		e.known = slices.Clone(e.saved)
	}
	e.look(nil)
	e.unread = slices.DeleteFunc(slices.Clone(e.absent), func(point string) bool { return !e.holdsVolumes(point) })
	return e
}

// look compares the machine's mounts with the known ones. folders are those of [Disks.Folders]. It may hang on a disk.
func (e *Expected) look(folders []string) {
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return m.FSType == "tmpfs", false // its files never return; the OS image also puts one in the place of a missing disk
	})
	if e == nil || err != nil {
		return
	}
	e.looking.Lock()
	defer e.looking.Unlock()
	devices := e.learn(folders, mounts)
	absent := e.miss(mounts)
	unsaved := e.save() // the next look tries again
	e.mu.Lock()
	defer e.mu.Unlock()
	e.devices, e.unsaved = devices, unsaved
	e.returned = slices.ContainsFunc(e.unread, func(point string) bool { return !slices.Contains(absent, point) })
	if !e.returned { // else tasks wait for the next process, which knows the volumes
		e.absent = absent
	}
}

// kernelDirs have no files that outlast a boot.
var kernelDirs = []string{"/proc", "/sys", "/dev", "/run"}

// learn adds the mount points with users' data to the known ones, and returns those for [Expected.Devices].
func (e *Expected) learn(folders []string, mounts []*mountinfo.Info) (devices []string) {
	dirs := dataDirs(e.dataDir, e.further)
	for _, folder := range folders {
		if !slices.ContainsFunc(kernelDirs, func(dir string) bool { return config.Within(folder, dir) }) {
			// Its links are not followed, which could hang on a dead server.
			dirs = append(dirs, dataDir{real: folder})
		}
	}
	for _, m := range mountsOf(dirs, mounts) {
		if m.point == "/" {
			continue
		}
		if strings.HasPrefix(holder(m.point, mounts).Source, "/dev/") {
			devices = append(devices, m.point)
		}
		if m.disk.Main || slices.Contains(e.known, m.point) { // the file is on the main disk, so that one cannot be missed
			continue
		}
		hasFolder := slices.ContainsFunc(slices.Concat(e.further, folders), func(dir string) bool { return config.Within(dir, m.point) })
		if (hasFolder || e.holdsVolumes(m.point)) && HasFiles(m.point) {
			e.known = append(e.known, m.point)
		}
	}
	// These may be used through a link, or by a job that seldom runs.
	for _, point := range e.listed() {
		if hasMount(point, mounts) && !slices.Contains(e.known, point) {
			e.known = append(e.known, point)
		}
	}
	return devices
}

func hasMount(point string, mounts []*mountinfo.Info) bool {
	return slices.ContainsFunc(mounts, func(m *mountinfo.Info) bool { return m.Mountpoint == point })
}

// miss returns the known mount points that lack their mount, and forgets those that need none any more.
func (e *Expected) miss(mounts []*mountinfo.Info) (absent []string) {
	e.known = slices.DeleteFunc(e.known, func(point string) bool {
		if hasMount(point, mounts) {
			return false
		}
		_, err := os.Stat(point)
		isRemovedVolume := os.IsNotExist(err) && e.holdsVolumes(point) && point != e.volumes
		dataHasMovedHere := HasFiles(point) && !slices.Contains(e.listed(), point)
		if isRemovedVolume || dataHasMovedHere {
			return true
		}
		absent = append(absent, point)
		return false
	})
	return absent
}

// Unsaved returns why the next boot would not know all disks, or nil.
func (e *Expected) Unsaved() error {
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.unsaved
}

func (e *Expected) save() error {
	if slices.Equal(e.known, e.saved) {
		return nil
	}
	text, _ := json.Marshal(e.known) // cannot fail
	if err := errors.Join(os.MkdirAll(filepath.Dir(e.file), 0o700), durable.ReplaceFile(e.file, text, 0o600)); err != nil {
		return fmt.Errorf("save the list of disks: %w", err)
	}
	e.saved = slices.Clone(e.known)
	return nil
}

// HasFiles reports whether a directory has more than a new file system does.
func HasFiles(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	names, _ := f.Readdirnames(2) // then there are none
	return slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" })
}

func (e *Expected) holdsVolumes(point string) bool { return config.Within(point, e.volumes) }

// Devices returns the mount points of the block devices with the node's or its containers' data, except the root directory.
func (e *Expected) Devices() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.devices
}

func (e *Expected) state() (absent []string, returned bool) {
	if e == nil {
		return nil, false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.absent, e.returned
}

// Check returns an error if something must wait to mount a source, because [Expected.Missing] finds a disk.
func (e *Expected) Check(source string) error {
	point := e.Missing(source)
	if point == "" {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.awaited[point] = time.Now()
	return errkind.Errorf(errdefs.ErrUnavailable, "the disk that was on %s is not mounted. %s", point, e.wayOut(point))
}

// Missing returns the mount point of an absent disk with files of a source, the name of a volume or an absolute path, or "".
func (e *Expected) Missing(source string) string {
	absent, _ := e.state()
	if len(absent) == 0 {
		return ""
	}
	path := filepath.Join(e.volumes, source, "_data")
	if filepath.IsAbs(source) {
		path = Resolved(filepath.Clean(source))
	}
	for _, point := range absent {
		// A folder may lose a disk below it on purpose, and a monitor mounts the root directory with whatever is there.
		hasItBelow := path != "/" && config.Within(point, path) && slices.Contains(e.listed(), point)
		if config.Within(path, point) || hasItBelow {
			return point
		}
	}
	return ""
}

func (e *Expected) wayOut(point string) string {
	text := "Mount it again, or abandon its data by running on that node: skep os disks --forget " + point
	if slices.Contains(e.further, point) { // the OS image keeps that directory read-only
		text += "; then replace the disk or remove it from 'disks' in the node file, and reboot"
	}
	return text
}

// Resolved resolves the links in as much of an absolute path as exists.
func Resolved(path string) string {
	if found, err := filepath.EvalSymlinks(path); err == nil || path == "/" {
		return found
	}
	return filepath.Join(Resolved(filepath.Dir(path)), filepath.Base(path))
}

// Forget stops waiting for the disk that was mounted on a directory.
func (e *Expected) Forget(dir string) error {
	absent, _ := e.state()
	point := Resolved(filepath.Join("/", dir))
	if !slices.Contains(absent, point) {
		return errkind.Errorf(errdefs.ErrNotFound, "this node is not waiting for a disk at %q; the mount points of its missing disks are %q", dir, absent)
	}
	e.looking.Lock()
	defer e.looking.Unlock()
	e.known = slices.DeleteFunc(e.known, func(other string) bool { return other == point })
	if e.holdsVolumes(point) {
		e.unread = append(e.unread, point) // the process may still list the volumes that were there
	}
	return e.save()
}

// failed returns the absent disks that had volumes, or that something waits for.
func (e *Expected) failed() (all []problems.Disk) {
	absent, _ := e.state()
	for _, point := range absent {
		d := problems.Disk{Path: point, Failure: problems.FailureGone, Cause: "the disk is no longer mounted, and the tasks that use it are waiting. " + e.wayOut(point)}
		switch {
		case e.holdsVolumes(point):
			relative := strings.TrimPrefix(strings.TrimPrefix(point, e.volumes), "/")
			d.Volume, _, _ = strings.Cut(relative, "/")
			d.Path, d.Volumes = filepath.Join(e.dataDir, "volumes", relative), d.Volume == ""
		case e.isAwaited(point):
			d.OnlyFolders = true
		default:
			continue
		}
		all = append(all, d)
	}
	return all
}

func (e *Expected) isAwaited(point string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Since(e.awaited[point]) < awaitedTime
}
