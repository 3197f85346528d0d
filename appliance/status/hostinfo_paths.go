package status

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sync/singleflight"

	"skep/appliance/wire/volumerpc"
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
	return look(ctx, p, name, absent)
}

// Kind says what a bind mount of source would get. resolve returns the path that is mounted in its place. The result is
// empty if that takes too long.
func (p *HostPaths) Kind(ctx context.Context, source string, resolve func(string) string) volumerpc.PathKind {
	return look(ctx, p, "kind of "+source, func() volumerpc.PathKind {
		switch info, err := os.Stat(resolve(source)); {
		case err != nil:
			return volumerpc.PathMissing
		case info.IsDir():
			return volumerpc.PathDirectory
		}
		return volumerpc.PathFile
	})
}

func look[T any](ctx context.Context, p *HostPaths, name string, read func() T) (zero T) {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	select {
	case result := <-p.looks.DoChan(name, func() (any, error) { return read(), nil }):
		return result.Val.(T)
	case <-ctx.Done():
		return zero
	}
}
