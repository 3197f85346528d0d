// Package content is the node's store of blobs: manifests, configs and layers as they were
// received, each under its SHA-256 digest.
//
// The store has only complete, verified blobs: a blob is written to tmp, its digest and size
// are checked, and it is synced and renamed. [Open] deletes what a crash left in tmp. The
// package does not know which images need a blob. It refuses to remove a blob with a [Lease].
package content

import (
	// The digests of this store.
	_ "crypto/sha256"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"skep/store/durable"
)

// Store is a directory of blobs. It is safe for concurrent use by one process.
type Store struct {
	dir string

	mu     sync.Mutex
	leased map[digest.Digest]int
}

// Open makes the store's directories below dir and empties its tmp.
func Open(dir string) (*Store, error) {
	s := &Store{dir: dir, leased: map[digest.Digest]int{}}
	if err := os.RemoveAll(s.tmp()); err != nil {
		return nil, fmt.Errorf("wipe temporary blobs: %w", err)
	}
	for _, d := range []string{s.tmp(), s.blobs()} {
		if err := os.MkdirAll(d, 0o700); err != nil {
			return nil, fmt.Errorf("open content store: %w", err)
		}
	}
	return s, nil
}

func (s *Store) tmp() string   { return filepath.Join(s.dir, "tmp", "blobs") }
func (s *Store) blobs() string { return filepath.Join(s.dir, "blobs", "sha256") }

// path returns the file of d. It accepts only valid SHA-256 digests, so that no path leads out
// of the store.
func (s *Store) path(d digest.Digest) (string, error) {
	if err := Check(d); err != nil {
		return "", err
	}
	return filepath.Join(s.blobs(), d.Encoded()), nil
}

// Check returns an error unless d is a valid SHA-256 digest.
func Check(d digest.Digest) error {
	// Each sweep checks all names in the store, and the library's regular expression would take most of its time.
	if hex, ok := strings.CutPrefix(string(d), "sha256:"); ok && len(hex) == digest.SHA256.Size()*2 && strings.Trim(hex, "0123456789abcdef") == "" {
		return nil
	}
	if err := d.Validate(); err != nil {
		return fmt.Errorf("digest %.100q: %w: %w", string(d), err, errdefs.ErrInvalidArgument)
	}
	if d.Algorithm() != digest.SHA256 {
		return fmt.Errorf("digest %.100q: only sha256 is supported: %w", string(d), errdefs.ErrInvalidArgument)
	}
	return nil
}

// Has reports whether the blob is in the store.
func (s *Store) Has(d digest.Digest) bool {
	_, err := s.Size(d)
	return err == nil
}

// Size returns the size of a blob in bytes.
func (s *Store) Size(d digest.Digest) (int64, error) {
	p, err := s.path(d)
	if err != nil {
		return 0, err
	}
	fi, err := os.Stat(p)
	if err != nil {
		return 0, missing(d, err)
	}
	return fi.Size(), nil
}

// Reader opens a blob. It does not verify it again.
func (s *Store) Reader(d digest.Digest) (*os.File, error) {
	p, err := s.path(d)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(p)
	if err != nil {
		return nil, missing(d, err)
	}
	return f, nil
}

// Bytes reads a blob of at most limit bytes and verifies it. A damaged one is
// renamed, so that it can be fetched again.
func (s *Store) Bytes(d digest.Digest, limit int64) ([]byte, error) {
	f, err := s.Reader(d)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read blob %s: %w", d, err)
	}
	if int64(len(b)) > limit {
		return nil, fmt.Errorf("read blob %s: larger than %d bytes: %w", d, limit, errdefs.ErrInvalidArgument)
	}
	return b, s.checkDigest(d, digest.FromBytes(b), f.Name())
}

// Verify reads a blob of any size. A damaged one is renamed.
func (s *Store) Verify(d digest.Digest) error {
	f, err := s.Reader(d)
	if err != nil {
		return err
	}
	defer f.Close()
	got, err := digest.SHA256.FromReader(f)
	if err != nil {
		return fmt.Errorf("read blob %s: %w", d, err)
	}
	return s.checkDigest(d, got, f.Name())
}

// checkDigest renames a blob whose content does not match its digest.
func (s *Store) checkDigest(d, got digest.Digest, path string) error {
	if got == d {
		return nil
	}
	if _, err := durable.SetAside(path); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("move damaged blob %s out of the store: %w", d, err)
	}
	return fmt.Errorf("read blob %s: its content has the digest %s: %w", d, got, errdefs.ErrDataLoss)
}

// All yields the digests and sizes of all blobs.
func (s *Store) All() iter.Seq2[digest.Digest, int64] {
	return func(yield func(digest.Digest, int64) bool) {
		for d := range s.Digests() {
			if size, err := s.Size(d); err == nil && !yield(d, size) {
				return
			}
		}
	}
}

// Digests is [Store.All] without the sizes, which cost a system call each.
func (s *Store) Digests() iter.Seq[digest.Digest] { return DigestsIn(s.blobs()) }

// DigestsIn returns the digests after which the entries of a directory are named, in any order. A directory that cannot
// be read has none.
func DigestsIn(dir string) iter.Seq[digest.Digest] {
	return func(yield func(digest.Digest) bool) {
		f, err := os.Open(dir)
		if err != nil {
			return
		}
		names, _ := f.Readdirnames(-1)
		_ = f.Close()
		for _, name := range names {
			if d := digest.Digest("sha256:" + name); Check(d) == nil && !yield(d) {
				return
			}
		}
	}
}

// Remove removes a blob without a lease and returns its size. For a blob that is leased or does
// not exist it returns 0.
func (s *Store) Remove(d digest.Digest) (int64, error) {
	p, err := s.path(d)
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leased[d] > 0 {
		return 0, nil
	}
	fi, err := os.Stat(p)
	if err != nil {
		return 0, nil
	}
	if err := os.Remove(p); err != nil {
		return 0, fmt.Errorf("remove blob %s: %w", d, err)
	}
	return fi.Size(), nil
}

// missing returns the error of opening d.
func missing(d digest.Digest, err error) error {
	if os.IsNotExist(err) {
		return fmt.Errorf("blob %s: %w", d, errdefs.ErrNotFound)
	}
	return fmt.Errorf("open blob %s: %w", d, err)
}
