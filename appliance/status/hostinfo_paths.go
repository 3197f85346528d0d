package status

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sync/singleflight"
)

// HostPaths checks whether paths that users have chosen exist, without blocking its caller. Such a path may be on a
// file system that hangs, such as NFS without its server. The zero value is ready to use.
type HostPaths struct {
	looks singleflight.Group
}

// Gone reports whether a path is known not to exist. It waits at most a moment, and leaves at most
// one goroutine waiting for each path.
func (p *HostPaths) Gone(ctx context.Context, path string) bool {
	return p.Lacks(ctx, path, func() bool {
		_, err := os.Lstat(path)
		return errors.Is(err, fs.ErrNotExist)
	})
}

// Lacks runs absent, which reports whether something is missing on a disk, and returns its result. It returns false
// if that takes too long. Calls with the same name share one run of absent.
func (p *HostPaths) Lacks(ctx context.Context, name string, absent func() bool) bool {
	return Look(ctx, p, name, absent)
}

// Look returns the result of read, or the zero value if that takes too long. Calls with the same name share one run.
func Look[T any](ctx context.Context, p *HostPaths, name string, read func() T) (zero T) {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	select {
	case result := <-p.looks.DoChan(name, func() (any, error) { return read(), nil }):
		return result.Val.(T)
	case <-ctx.Done():
		return zero
	}
}
