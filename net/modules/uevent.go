// SPDX-License-Identifier: Apache-2.0

package modules

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Event is a uevent: the kernel's message about a change of a device.
type Event struct {
	Action    string // add, remove, change, …
	Subsystem string // block, net, …
	Path      string // below /sys
	Alias     string // the device's modalias, if any
}

// Events receives the kernel's uevents.
type Events struct{ file *os.File }

// ErrMissed is returned by Next when the kernel dropped events. The caller has to search
// for the devices of these.
var ErrMissed = errors.New("kernel device events were lost")

// Listen starts to receive events. Devices that exist already send none. Search for them
// after Listen, so that none is missed.
func Listen() (*Events, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_KOBJECT_UEVENT)
	if err != nil {
		return nil, fmt.Errorf("listen for devices: %w", err)
	}
	// A machine may have thousands of devices that appear at the same time.
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20)
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1}); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("listen for devices: %w", err)
	}
	return &Events{os.NewFile(uintptr(fd), "uevents")}, nil
}

// Next waits for the next event. After ErrMissed it can be called again.
func (e *Events) Next(ctx context.Context) (Event, error) {
	stop := context.AfterFunc(ctx, func() { _ = e.file.Close() })
	defer stop()
	b := make([]byte, 64<<10)
	n, err := e.file.Read(b)
	switch {
	case ctx.Err() != nil:
		return Event{}, ctx.Err()
	case errors.Is(err, unix.ENOBUFS):
		return Event{}, ErrMissed
	case err != nil:
		return Event{}, fmt.Errorf("read event: %w", err)
	}
	return parseEvent(string(b[:n])), nil
}

// parseEvent parses "ACTION@PATH" and "KEY=value" fields, each with a NUL at its end.
func parseEvent(text string) (e Event) {
	for field := range strings.SplitSeq(text, "\x00") {
		key, value, _ := strings.Cut(field, "=")
		switch key {
		case "ACTION":
			e.Action = value
		case "SUBSYSTEM":
			e.Subsystem = value
		case "DEVPATH":
			e.Path = value
		case "MODALIAS":
			e.Alias = value
		}
	}
	return e
}
