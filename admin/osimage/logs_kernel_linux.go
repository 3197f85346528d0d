package osimage

import (
	"fmt"
	"io"
	"regexp"

	"golang.org/x/sys/unix"
)

// level matches the level at the beginning of each line of the kernel's log.
var level = regexp.MustCompile("(?m)^<[0-9]+>")

func copyKernel(w io.Writer) error {
	size, err := unix.Klogctl(unix.SYSLOG_ACTION_SIZE_BUFFER, nil)
	if err != nil {
		return fmt.Errorf("read the kernel's log: %w", err)
	}
	b := make([]byte, size)
	n, err := unix.Klogctl(unix.SYSLOG_ACTION_READ_ALL, b)
	if err != nil {
		return fmt.Errorf("read the kernel's log: %w", err)
	}
	_, err = w.Write(level.ReplaceAll(b[:n], nil))
	return err
}
