// Package backend stores the files of a restic repository in a directory, over SFTP or in S3.
//
// A file is written atomically, and is durable when Save returns. Every call returns eventually, even if the backup
// target hangs. A call to an unreachable server is retried for minutes, so a long transfer resumes where it stopped.
// Credentials come only from the backup target's configuration, never from the machine.
package backend

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"skep/store/backupspec"
	"skep/store/errkind"
)

// MaxFile is the most bytes that are loaded at once.
const MaxFile = 256 << 20

// TempMark is in the name of a file that is being written.
const TempMark = "-tmp-"

// ErrShort reports a file that ends before the range that was asked for.
var ErrShort = errors.New("the file is too short")

// ErrFull reports a target that has no room for a file, on its disk or in its quota.
var ErrFull = errors.New("the backup target is full")

// File is an entry of a listing.
type File struct {
	// Path is relative to the repository, as all paths in this package are.
	Path string
	Size int64
}

// Backend is the storage of one repository. It may be used concurrently.
type Backend interface {
	// Save writes a file. After an error it may go on reading data.
	Save(ctx context.Context, path string, data []byte) error
	// Load reads exactly this range. A missing file is fs.ErrNotExist.
	Load(ctx context.Context, path string, offset, length int64) ([]byte, error)
	// List returns the files in a directory and in its subdirectories. A missing one has none.
	List(ctx context.Context, dir string) ([]File, error)
	// Size returns the size of a file. A missing file is fs.ErrNotExist.
	Size(ctx context.Context, path string) (int64, error)
	// Remove succeeds for a file that is missing.
	Remove(ctx context.Context, path string) error
	Close() error
}

// Open returns the repository name below a target. It creates nothing, and the first call connects.
func Open(ctx context.Context, target backupspec.Target, name string) (Backend, error) {
	if !fs.ValidPath(name) {
		return nil, fmt.Errorf("%q is not a valid repository name", name)
	}
	inner, err := within(ctx, patience, func(context.Context) (Backend, error) {
		switch target.Kind {
		case backupspec.S3:
			return openS3(target, name)
		case backupspec.SFTP:
			return openSFTP(target, name)
		default:
			return openFolder(target.Path, name)
		}
	})
	if err != nil {
		return nil, err
	}
	var b Backend = timed{inner}
	// The kernel repeats the calls to a network share itself, and each one that hangs keeps a thread.
	if target.Kind != backupspec.Folder {
		b = &retrying{inner: b}
	}
	if target.ReadOnly {
		b = readOnly{b}
	}
	return b, nil
}

const (
	// patience is the time for a call that moves no data.
	patience = 30 * time.Second
	// slowestRate is the rate in bytes per second below which a transfer counts as hanging.
	slowestRate = 16 << 10
	// listPatience allows for the hundreds of requests that list a large repository.
	listPatience = 10 * time.Minute
)

// timed limits the time of each call.
type timed struct{ inner Backend }

// within abandons a call that overruns, because nothing interrupts one on a dead network mount.
func within[T any](ctx context.Context, limit time.Duration, call func(context.Context) (T, error)) (T, error) {
	var zero T
	if ctx.Err() != nil {
		return zero, context.Cause(ctx)
	}
	silence := &outage{cause: fmt.Errorf("the backup target did not respond within %s", limit.Round(time.Second))}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, silence)
	defer cancel()
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call(ctx)
		done <- err
	}()
	select {
	case err := <-done:
		if err == nil || ctx.Err() == nil {
			return result, err
		}
	case <-ctx.Done():
	}
	return zero, context.Cause(ctx)
}

func timeFor(bytes int64) time.Duration {
	return patience + time.Duration(bytes/slowestRate)*time.Second
}

func (t timed) Save(ctx context.Context, path string, data []byte) error {
	_, err := within(ctx, timeFor(int64(len(data))), func(limited context.Context) (struct{}, error) {
		return struct{}{}, t.inner.Save(limited, path, data)
	})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		err = errkind.Errorf(ErrFull, "%w", err)
	}
	return describe("write", path, err)
}

func (t timed) Load(ctx context.Context, path string, offset, length int64) ([]byte, error) {
	if offset < 0 || length < 0 || length > MaxFile {
		return nil, fmt.Errorf("read %s: a range of %d bytes at offset %d is negative or too large", path, length, offset)
	}
	if length == 0 {
		return nil, nil
	}
	data, err := within(ctx, timeFor(length), func(limited context.Context) ([]byte, error) {
		return t.inner.Load(limited, path, offset, length)
	})
	return data, describe("read", path, err)
}

func (t timed) List(ctx context.Context, dir string) ([]File, error) {
	limit := 2 * patience
	if dir == "data" {
		limit = listPatience
	}
	files, err := within(ctx, limit, func(limited context.Context) ([]File, error) { return t.inner.List(limited, dir) })
	return files, describe("list", dir, err)
}

func (t timed) Size(ctx context.Context, path string) (int64, error) {
	size, err := within(ctx, patience, func(limited context.Context) (int64, error) { return t.inner.Size(limited, path) })
	return size, describe("read", path, err)
}

func (t timed) Remove(ctx context.Context, path string) error {
	_, err := within(ctx, patience, func(limited context.Context) (struct{}, error) {
		return struct{}{}, t.inner.Remove(limited, path)
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return describe("remove", path, err)
}

func (t timed) Close() error { return t.inner.Close() }

func describe(verb, path string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s on the backup target: %w", verb, path, err)
}
