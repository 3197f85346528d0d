package nodeapi

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/sys/mountinfo"

	"skep/admin"
	"skep/admin/api"
	"skep/exec/room"
)

// The parts of a disk that have spare data.
const (
	imagesPart     = "images and build cache"
	containersPart = "containers"
	logsPart       = "logs"
	statesPart     = "earlier states of volumes"
)

const temporaryPart = "temporary files of unfinished builds and pulls"

// DiskSurvey finds out what uses the disks of the data directory.
type DiskSurvey struct {
	DataDir string
	Room    *room.Owner
	// Logs returns the bytes of the logs, by service or container.
	Logs func() map[string]int64
}

// Routes returns the route of the survey.
func (s DiskSurvey) Routes() []api.Route {
	return []api.Route{{Pattern: "GET " + api.DiskUsagePath, Role: admin.Viewer, Handle: func(w http.ResponseWriter, r *http.Request) error {
		all, err := s.All(r.Context())
		if err != nil {
			return err
		}
		return api.Reply(w, all)
	}}}
}

// All returns the usage of the data directory's disk, and of those that are mounted for its large parts.
func (s DiskSurvey) All(ctx context.Context) (all []api.DiskUsage, _ error) {
	var seen []room.Space
	for _, name := range []string{"", "volumes", "images", "containers"} {
		dir := filepath.Join(s.DataDir, name)
		space, err := room.Measure(dir)
		if err != nil || slices.ContainsFunc(seen, space.SameDisk) {
			continue
		}
		seen = append(seen, space)
		disk := api.DiskUsage{Path: dir, Size: space.Size, Free: space.Free, Reserve: space.Reserve()}
		if disk.Parts, err = s.parts(ctx, space, partOf); err != nil {
			return nil, err
		}
		freeable, _ := s.Room.Freeable(ctx, dir) // without a leader no image is spare
		for kind, size := range freeable {
			if i := slices.IndexFunc(disk.Parts, func(p api.DiskPart) bool { return p.What == partOfSpare(kind) }); i >= 0 {
				disk.Parts[i].Spare = min(disk.Parts[i].Spare+size, disk.Parts[i].Size)
			}
		}
		if i := slices.IndexFunc(disk.Parts, func(p api.DiskPart) bool { return p.What == logsPart }); i >= 0 {
			disk.Parts[i].What += largestLogs(s.Logs())
		}
		all = append(all, disk)
	}
	return all, nil
}

// Explain returns a sentence with the largest parts of the disk of dir, or "" if that takes long. The operation
// that has failed has not deleted its temporary files yet, so these are counted separately. They include the files of
// container, which is the ID of a build step's container, or "".
func (s DiskSurvey) Explain(ctx context.Context, dir, container string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	space, _ := room.Measure(dir)
	parts, err := s.parts(ctx, space, func(top, path string) string {
		below, _, _ := strings.Cut(path, "/")
		isUnfinished := (top == "images" || top == "build") && below == "tmp"
		if isUnfinished || top == "containers" && below == container {
			return temporaryPart
		}
		return partOf(top, path)
	})
	var temporary string
	if i := slices.IndexFunc(parts, func(p api.DiskPart) bool { return p.What == temporaryPart }); i >= 0 {
		if parts[i].Size >= units.MB { // otherwise these are only empty directories
			temporary = ", not counting " + units.HumanSize(float64(parts[i].Size)) + " of " + temporaryPart
		}
		parts = slices.Delete(parts, i, i+1)
	}
	if err != nil || len(parts) == 0 {
		return ""
	}
	var largest []string
	for _, p := range parts[:min(len(parts), 3)] {
		largest = append(largest, units.HumanSize(float64(p.Size))+" of "+p.What)
	}
	return "The disk has " + strings.Join(largest, ", ") + temporary + ". "
}

// largestLogs returns a text such as ", 78MB from web, 2MB from db". It leaves out those below a megabyte.
func largestLogs(sizes map[string]int64) string {
	owners := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) })
	var text strings.Builder
	for _, owner := range owners[:min(len(owners), 3)] {
		if sizes[owner] >= units.MB {
			text.WriteString(", " + units.HumanSize(float64(sizes[owner])) + " from " + owner)
		}
	}
	return text.String()
}

func partOfSpare(kind room.Kind) string {
	switch {
	case kind == room.TaskLayer:
		return containersPart
	case kind < room.OldLog:
		return imagesPart
	case kind == room.OldLog:
		return logsPart
	}
	return statesPart
}

// partOf names the part that a file belongs to, by the top directory and the path below that.
func partOf(top, path string) string {
	switch top {
	case "images", "build":
		return imagesPart
	case "containers":
		if _, below, _ := strings.Cut(path, "/"); strings.HasPrefix(below, "logs/") {
			return logsPart
		}
		return containersPart
	case "task-logs":
		return logsPart
	case "raft":
		return "state of the swarm"
	case "audit", "audit-locked":
		return "audit log"
	case "volumes":
		return partOfVolumes(path)
	}
	return "other files in the data directory"
}

func partOfVolumes(path string) string {
	names := append(strings.SplitN(path, "/", 5), "", "", "") // such as .swarm/ID/copy/_data.sync/…
	switch {
	case names[0] != ".swarm":
		return "volumes"
	case names[2] == "mirror":
		return "mirrors of volumes, for copies and backups"
	case strings.HasPrefix(names[2], "past-"), names[3] == "_data.sync":
		return statesPart
	}
	return "copies of volumes"
}

// parts counts the blocks of the data directory's files on one disk, the largest part first.
func (s DiskSurvey) parts(ctx context.Context, disk room.Space, classify func(top, path string) string) (parts []api.DiskPart, _ error) {
	tops, err := os.ReadDir(s.DataDir)
	if err != nil {
		return nil, err
	}
	sizes, outside := map[string]int64{}, disk.Used
	for _, top := range tops {
		root, _ := filepath.EvalSymlinks(filepath.Join(s.DataDir, top.Name()))
		if space, err := room.Measure(root); err != nil || !space.SameDisk(disk) {
			continue
		}
		err = walkBlocks(ctx, root, func(path string, bytes int64) {
			sizes[classify(top.Name(), path)] += bytes
			outside -= bytes
		})
		if err != nil {
			return nil, err
		}
	}
	sizes["files outside the data directory"] = outside
	sizes["space that the file system keeps for root"] = disk.Size - disk.Used - disk.Free
	for what, size := range sizes {
		if size > 0 {
			parts = append(parts, api.DiskPart{What: what, Size: size})
		}
	}
	slices.SortFunc(parts, func(a, b api.DiskPart) int { return cmp.Or(cmp.Compare(b.Size, a.Size), cmp.Compare(a.What, b.What)) })
	return parts, nil
}

// walkBlocks calls count once for each inode below root. It does not even look at a mount point, whose server may be dead.
func walkBlocks(ctx context.Context, root string, count func(path string, bytes int64)) error {
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(root))
	if err != nil {
		return err
	}
	isMount, linked := map[string]bool{}, map[uint64]bool{}
	for _, m := range mounts {
		isMount[m.Mountpoint] = m.Mountpoint != root
	}
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && isMount[path] && entry.IsDir() {
			return fs.SkipDir
		}
		var st syscall.Stat_t
		exists := err == nil && syscall.Lstat(path, &st) == nil // tasks remove files meanwhile
		if exists && !linked[st.Ino] {
			count(strings.TrimPrefix(path, root+"/"), st.Blocks*512)
			if st.Nlink > 1 && !entry.IsDir() {
				linked[st.Ino] = true
			}
		}
		return ctx.Err()
	})
}
