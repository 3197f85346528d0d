package status

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skep/admin/problems"
)

// This file has the I/O for watching a node's disks. probe tests a file system with system calls that may hang, so it
// runs in a goroutine of its own. The other functions read only the kernel's counters in /sys.

// absentName is the name of a directory and of an attribute that do not exist.
const absentName = "skep-probe-of-nothing"

// probe tests whether the file system of a directory works, in steps that each find more kinds of failure. With
// onlyRead it stops before those that need write access. Only with write does it put data on the disk. It may never
// return.
func probe(dir string, write, onlyRead bool) probeResult {
	var info unix.Stat_t
	if err := unix.Stat(dir, &info); errors.Is(err, unix.ENOENT) {
		return probeResult{failure: problems.FailureGone, cause: "the directory does not exist", missing: true}
	} else if err != nil {
		return resultOf("stat", err) // an XFS that was shut down fails here
	}
	// An ext4 that was shut down still answers from its cache, but not about attributes.
	_, err := unix.Getxattr(dir, "user."+absentName, nil)
	if r := resultOf("read", err); r.failure != "" || onlyRead {
		return r
	}
	// The kernel gets write access before it looks for the name. So this fails on a file system that is
	// read-only, and waits on one that is frozen, without writing anything.
	if r := resultOf("write", unix.Rmdir(filepath.Join(dir, absentName))); r.failure != "" || !write {
		return r
	}
	return resultOf("write", testWrite(dir))
}

// testWrite puts one block on the disk. Its file has no name, so no task, copy or crash ever finds it.
func testWrite(dir string) error {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if _, err = unix.Write(fd, make([]byte, 4096)); err != nil {
		return err
	}
	return unix.Fdatasync(fd)
}

// resultOf tells the errors that prove a failure from all others, such as those of a disk that is full, of
// a file system that lacks a feature, or of a process without memory.
func resultOf(action string, err error) probeResult {
	errno, _ := errors.AsType[unix.Errno](err)
	cause := fmt.Sprintf("%s: %v", action, err)
	switch {
	case errno == unix.EROFS:
		return probeResult{failure: problems.FailureReadOnly}
	case slices.Contains([]unix.Errno{unix.ENODEV, unix.ENXIO, unix.ENOMEDIUM, unix.ESTALE, unix.ENOTCONN}, errno):
		return probeResult{failure: problems.FailureGone, cause: cause}
	case slices.Contains([]unix.Errno{unix.EIO, unix.EUCLEAN, unix.EBADMSG, unix.EREMOTEIO}, errno):
		return probeResult{failure: problems.FailureIO, cause: cause}
	}
	return probeResult{}
}

// deviceState is what /sys says of a block device.
type deviceState struct {
	// Neither is set if the file system has no such device, or if /sys cannot be read.
	present, absent bool
	name            string
	// writes and sectors count what it has completed. inFlight is set if a request is under way.
	writes, sectors uint64
	inFlight        bool
}

// readDevice returns the state of a mount's device. Of a file system that may have several, it has only the
// writes of one, which tell a slow disk from one that hangs.
func (m *mounted) readDevice() deviceState {
	var info unix.Stat_t
	if unix.Major(m.device) == 0 && strings.HasPrefix(m.source, "/dev/") && unix.Stat(m.source, &info) == nil {
		return deviceState{writes: readDevice(info.Rdev).writes}
	}
	return readDevice(m.device)
}

func readDevice(device uint64) deviceState {
	if unix.Major(device) == 0 {
		return deviceState{}
	}
	dir := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(device), unix.Minor(device))
	target, err := os.Readlink(dir)
	if err != nil {
		return deviceState{absent: errors.Is(err, fs.ErrNotExist)}
	}
	d := deviceState{present: true, name: filepath.Base(target)}
	if stat := readNumbers(dir + "/stat"); len(stat) > 8 {
		d.writes = stat[4]
		d.sectors = stat[6]
		d.inFlight = stat[8] > 0
	}
	return d
}

// recordedErrors are those in the superblock of an ext4. They stay there until e2fsck has checked it.
type recordedErrors struct {
	count uint64
	first time.Time
}

func readErrors(device string) (e recordedErrors) {
	dir := "/sys/fs/ext4/" + device
	if count := readNumbers(dir + "/errors_count"); len(count) == 1 {
		e.count = count[0]
	}
	if e.count == 0 {
		return e
	}
	if first := readNumbers(dir + "/first_error_time"); len(first) == 1 && first[0] > 0 {
		e.first = time.Unix(int64(first[0]), 0)
	}
	return e
}

// readNumbers returns the numbers in a file of /sys, or none.
func readNumbers(path string) (numbers []uint64) {
	text, _ := os.ReadFile(path) // then there are none
	for field := range strings.FieldsSeq(string(text)) {
		n, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return nil
		}
		numbers = append(numbers, n)
	}
	return numbers
}
