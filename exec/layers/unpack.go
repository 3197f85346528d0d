package layers

import (
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/containerd/containerd/v2/pkg/archive"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"
)

// Unpack adds a layer unless the store has it. open, which is called at most once, returns the
// layer's tar: plain or compressed. It is read to its end, so that a reader can verify it
// there. blob is recorded as the layer's blob.
func (s *Store) Unpack(ctx context.Context, diffID, blob digest.Digest, open func() (io.ReadCloser, error)) error {
	return s.Make(ctx, diffID, func(root string) (Info, error) {
		src, err := open()
		if err != nil {
			return Info{}, err
		}
		content := digest.SHA256.Digester()
		info, err := s.unpack(ctx, root, src, Decompress, content.Hash())
		if err == nil && content.Digest() != diffID {
			err = refuse("its content has the digest %s", content.Digest())
		}
		info.Blob = blob
		if err = errors.Join(err, src.Close()); err != nil {
			return Info{}, fmt.Errorf("unpack layer %s: %w", diffID, err)
		}
		return info, nil
	})
}

// unpack writes the files of a tar to root, and the uncompressed tar to h, which may be nil.
func (s *Store) unpack(ctx context.Context, root string, src io.Reader, decode decoder, h hash.Hash) (Info, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	st := newStream(ctx, src, decode, s.limits, h, s.Room.Meter(ctx, s.dir))
	defer st.Close()

	p := &policy{limits: s.limits}
	err := inRoot(root, func() error {
		_, err := archive.Apply(ctx, "/", st, archive.WithFilter(p.filter), archive.WithConvertWhiteout(p.admit))
		if err == nil {
			err = p.finish()
		}
		return err
	})
	if err != nil {
		if cause := st.failed(); cause != nil {
			return Info{}, cause
		}
		return Info{}, explain(err)
	}
	// The digest includes the padding after the archive.
	if _, err := io.Copy(io.Discard, st); err != nil {
		return Info{}, err
	}
	return Info{Size: p.bytes, Disk: p.disk, Implied: p.impliedDirs()}, nil
}

// inRoot runs f in a thread of its own whose root is dir. The kernel resolves
// every path there, so nothing in a tar can name a file outside. The thread
// is never unlocked, which ends it with its goroutine.
func inRoot(dir string, f func() error) error {
	done := make(chan error, 1)
	// A goroutine, because the thread must go when f is done.
	go func() {
		runtime.LockOSThread()
		done <- func() error {
			if err := unix.Unshare(unix.CLONE_FS); err != nil {
				return fmt.Errorf("unshare: %w", err)
			}
			if err := unix.Chroot(dir); err != nil {
				return fmt.Errorf("chroot: %w", err)
			}
			if err := unix.Chdir("/"); err != nil {
				return fmt.Errorf("chdir: %w", err)
			}
			unix.Umask(0)
			return f()
		}()
	}()
	return <-done
}

// refuse returns the error of a layer that breaks a rule.
func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRefused, &refusal{fmt.Sprintf(format, args...)})
}

// refusal is the reason of an [ErrRefused]; for the API it is an invalid argument.
type refusal struct{ text string }

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return errdefs.ErrInvalidArgument }

// explain turns errors of the kernel that an entry has caused into refusals.
func explain(err error) error {
	var pathErr *os.PathError
	var linkErr *os.LinkError
	switch {
	case errors.Is(err, ErrRefused), errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return err
	case strings.HasSuffix(err.Error(), "too many links"): // containerd's error has no type
		return refuse("%v", err)
	case errors.As(err, &linkErr):
		return refuse("cannot link %q to %q: %v", linkErr.New, linkErr.Old, linkErr.Err)
	case errors.As(err, &pathErr):
		return refuse("cannot create %q: %v", pathErr.Path, pathErr.Err)
	}
	return err
}
