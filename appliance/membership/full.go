package membership

import (
	"errors"
	"fmt"
	"syscall"

	"skep/store/raftlog"
)

// isFull reports whether a write failed for lack of room. Unlike other failures of a disk that
// can be mended while the node runs, and the node is needed for it: it removes images and
// containers.
func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// pausedByFullDisk turns the end of the manager role on a full disk into a reason to try again.
// Opening the replica checks all of its files, as another process would.
func (s *clusterSession) pausedByFullDisk(err error) error {
	before, _ := s.unfit.get()
	switch {
	case isFull(err):
		return &unfitError{fmt.Errorf("the disk of this manager is full: it takes part again when there is room in %s (%w)", s.cfg.Dir, err)}
	case isFull(before) && errors.Is(err, raftlog.ErrInUse):
		// The replica did not close, so only another process can open it.
		s.cfg.Fatal(errors.Join(before, err))
	}
	return err
}
