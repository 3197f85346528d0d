package builder

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"skep/exec/fstree"
)

// The key of a COPY has the fingerprint of its files, and to read them takes most of the time of a cached build. But the
// copy of a client's folder stays on the node, and only a fetch changes it. So a fingerprint holds while each file has
// the same inode and change time. The node's kernel sets those, whatever sizes and times a client sends.

const (
	// settled is how old a change time must be to show later changes: the kernel's clock for files is coarse.
	settled = 2 * time.Second
	// maxFingerprints limits the memory. When it is reached, all are forgotten.
	maxFingerprints = 10_000
)

// fingerprinted is what a COPY learns by reading its sources.
type fingerprinted struct {
	sum          string
	hasHardLinks bool
}

// fingerprints remembers those by the stamp of the sources. Its zero value is ready.
type fingerprints struct {
	mu      sync.Mutex
	byStamp map[string]fingerprinted
}

// of returns what read returns for some sources, which nobody may change meanwhile.
func (f *fingerprints) of(sources []source, as umaskChange, now func() time.Time, read func() (fingerprinted, error)) (fingerprinted, error) {
	stamp, newest, err := stampOf(sources)
	if err != nil {
		return read()
	}
	stamp += fmt.Sprint(as)
	f.mu.Lock()
	known, isKnown := f.byStamp[stamp]
	f.mu.Unlock()
	if isKnown {
		return known, nil
	}
	known, err = read()
	if err != nil || now().Sub(newest) < settled {
		return known, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byStamp == nil || len(f.byStamp) == maxFingerprints {
		f.byStamp = map[string]fingerprinted{}
	}
	f.byStamp[stamp] = known
	return known, nil
}

// stampOf returns a hash that changes with any entry of some whole directories, and the latest change time of a file.
func stampOf(sources []source) (stamp string, newest time.Time, _ error) {
	sum := sha256.New()
	add := func(e *fstree.Entry) {
		if e.IsDir() { // a fetch may set its time again, and the fingerprint has nothing more of it
			fmt.Fprintf(sum, "%q %o %d:%d\n", e.Path, e.Mode, e.UID, e.GID)
			return
		}
		fmt.Fprintf(sum, "%q %d %v\n", e.Path, e.Filesystem, e.Stamp)
		if changed := time.Unix(e.Stamp.Ctime.Sec, e.Stamp.Ctime.Nsec); changed.After(newest) {
			newest = changed
		}
	}
	for _, s := range sources {
		if s.whole == nil {
			return "", newest, errors.ErrUnsupported
		}
		if err := s.whole.root.WithDir(s.whole.at, func(dir string) error { return eachBelow(dir, add) }); err != nil {
			return "", newest, err
		}
	}
	return string(sum.Sum(nil)), newest, nil
}

// eachBelow visits a directory and all that is in it.
func eachBelow(dir string, visit func(*fstree.Entry)) error {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer tree.Close()
	for walker := tree.Walk(); ; {
		e, err := walker.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		visit(e)
	}
}
