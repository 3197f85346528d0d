package volumehost

import (
	"context"
	"fmt"
	"slices"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/backupspec"
)

// sourceOf collects the facts that show whether a backup of a volume is incomplete, from the tasks that run on it. A
// backup can succeed and still miss the data in two ways: the task writes to a path that is not in the volume
// (Outside), or a dump is far smaller than the volume (Size). It returns nil if no task runs.
func (b *backups) sourceOf(ctx context.Context, home volumes.Held, req volumerpc.BackupRequest) (*backupspec.Source, error) {
	tasks := slices.DeleteFunc(b.volumes.Visits(home.Name), func(v *volumes.Visit) bool { return !v.Runs || !v.Task })
	if len(tasks) == 0 {
		return nil, nil //nolint:nilnil // there is nothing to compare with
	}
	src := &backupspec.Source{}
	for _, task := range tasks {
		// An image's VOLUME below the mount point is another volume, whose files this backup does not have.
		for path, other := range task.Below[home.Name] {
			if !slices.Contains(req.BackedUp, other) && hasBytes(ctx, b.volumes.Path(other)) {
				src.Outside = append(src.Outside, path)
			}
		}
		// If only the file of an SQLite database is mounted, its log is outside the volume. A dump includes the log.
		if req.Dump == "" {
			src.Outside = append(src.Outside, b.containers.UnmergedLogs(task.Container, home.Name)...)
		}
	}
	slices.Sort(src.Outside)
	src.Outside = slices.Compact(src.Outside)
	if req.Dump != "" {
		size, err := treesync.Measure(ctx, home.Data)
		if err != nil {
			return nil, fmt.Errorf("measure the volume: %w", err)
		}
		src.Size = size.Size
	}
	return src, nil
}

// hasBytes reports whether a directory has a file with content. It reports false if the directory no longer exists.
func hasBytes(ctx context.Context, dir string) bool {
	size, _ := treesync.Measure(ctx, dir)
	return size.Size > 0
}
