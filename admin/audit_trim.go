package admin

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"skep/store/durable"
)

// A chain may begin with any record, so an audit log stays verifiable without its oldest ones. A segment is named after
// its first record, and so the one in which the cut falls gets new content and a new name. Its rest is first written
// under that name and restSuffix. From then on, finishTrim completes the trim, also after a crash.

const restSuffix = ".rest"

// AuditSize returns the bytes of the audit log in dir.
func AuditSize(dir string) (size uint64) {
	names, _ := segments(dir) // then there is none
	for _, name := range names {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil {
			size += uint64(info.Size())
		}
	}
	return size
}

// Trim deletes the oldest records, and returns their number. It keeps the last keep records, at least one, and all from
// the first that is not older than before, unless that is zero. It deletes nothing if the chain is broken among those
// records, or if announce fails, which is to record the trim.
func (a *Audit) Trim(before time.Time, keep uint64, announce func(first, last uint64) error) (uint64, error) {
	a.rewriting.Lock()
	defer a.rewriting.Unlock()
	a.mu.Lock()
	written := a.chain.number - uint64(len(a.waiting))
	a.mu.Unlock()
	var first, last uint64
	errKept := errors.New("reached the records to keep")
	err := ReadAudit(a.dir, a.seal, func(r Record) error {
		isRecent := !before.IsZero() && !r.Time.Before(before)
		isAmongLast := r.Sequence >= written || written-r.Sequence < keep
		if isRecent || isAmongLast {
			return errKept
		}
		if last = r.Sequence; first == 0 {
			first = last
		}
		return nil
	})
	if !errors.Is(err, errKept) {
		return 0, err
	}
	if last == 0 {
		return 0, nil
	}
	if err = announce(first, last); err != nil {
		return 0, err
	}
	return last - first + 1, a.cutBefore(last + 1)
}

// cutBefore makes a record the first.
func (a *Audit) cutBefore(number uint64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	names, err := segments(a.dir)
	if err = errors.Join(err, a.file.Sync()); err != nil { // the record of the trim must outlast a power cut
		return err
	}
	name := fmt.Sprintf("%020d", number)
	// Whole segments go first, which makes room on a full disk.
	for ; len(names) > 1 && names[1] <= name; names = names[1:] {
		if err = os.Remove(filepath.Join(a.dir, names[0])); err != nil {
			return err
		}
	}
	if names[0] == name {
		return durable.SyncDir(a.dir)
	}
	if isOpen := len(names) == 1; isOpen { // further records must not go to a file that is being replaced
		if err = a.begin(a.chain.number - uint64(len(a.waiting)) + 1); err != nil {
			return err
		}
	}
	rest, err := os.ReadFile(filepath.Join(a.dir, names[0]))
	if err != nil {
		return err
	}
	first, _ := strconv.ParseUint(names[0], 10, 64) // ReadAudit has checked the name
	for range number - first {
		_, rest, _ = bytes.Cut(rest, []byte("\n"))
	}
	if err = durable.ReplaceFile(filepath.Join(a.dir, name+restSuffix), rest, 0o600); err != nil {
		return err
	}
	return a.finishTrim()
}

// finishTrim puts the rest of a segment, if there is one, in the place of all files before it.
func (a *Audit) finishTrim() error {
	files, err := os.ReadDir(a.dir)
	if err != nil {
		return err
	}
	for i, f := range slices.Backward(files) {
		name, isRest := strings.CutSuffix(f.Name(), restSuffix)
		if !isRest {
			continue
		}
		for _, earlier := range files[:i] {
			if err = os.Remove(filepath.Join(a.dir, earlier.Name())); err != nil {
				return err
			}
		}
		return errors.Join(os.Rename(filepath.Join(a.dir, f.Name()), filepath.Join(a.dir, name)), durable.SyncDir(a.dir))
	}
	return nil
}
