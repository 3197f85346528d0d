// Package guestagent implements the subset of the QEMU guest agent that Proxmox and libvirt use: reporting addresses,
// shutting down, and freezing file systems for a snapshot.
//
// It has no command that runs a program, or reads or writes a file.
package guestagent

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	portName = "org.qemu.guest_agent.0"
	// reconnectInterval is how often the port is read while the host is not connected.
	// The kernel then reports the end of the file at once, so a read cannot wait.
	reconnectInterval = 250 * time.Millisecond
	maxRequest        = 64 << 10
	// delimiter cannot occur in JSON. Either side sends it to make the other drop what it has read.
	delimiter = 0xff
)

// Agent answers the hypervisor. All fields must be set.
type Agent struct {
	// Interfaces returns the names of the network interfaces to report.
	Interfaces func() []string
	// Version is that of the system.
	Version          string
	PowerOff, Reboot func()
	// SetTime sets the clock, and Trim discards the free blocks of a mounted file system.
	SetTime func(time.Time) error
	Trim    func(dir string) (bytes uint64, err error)
	// Mounts returns the mount points to freeze, in the order in which they were mounted.
	Mounts func() []string
}

// Find returns the device of the agent's port, if the machine has one.
func Find() (device string, ok bool) {
	names, _ := filepath.Glob("/sys/class/virtio-ports/*/name")
	for _, path := range names {
		if name, err := os.ReadFile(path); err == nil && strings.TrimSpace(string(name)) == portName {
			return "/dev/" + filepath.Base(filepath.Dir(path)), true
		}
	}
	return "", false
}

// Run answers requests until ctx ends or the device fails. It leaves nothing frozen.
func (a Agent) Run(ctx context.Context, device string) error {
	port, err := os.OpenFile(device, os.O_RDWR, 0)
	if err == nil {
		defer func() { _ = port.Close() }()
		defer context.AfterFunc(ctx, func() { _ = port.Close() })()
		err = a.serve(ctx, port)
	}
	if ctx.Err() == nil {
		return fmt.Errorf("guest agent: %w", err)
	}
	return nil
}

func (a Agent) serve(ctx context.Context, port io.ReadWriter) error {
	s := &session{Agent: a, freezer: freezer{limit: freezeLimit}}
	defer s.freezer.thaw()
	r := bufio.NewReader(port)
	for {
		request, err := readRequest(r)
		if errors.Is(err, io.EOF) {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(reconnectInterval):
				continue
			}
		}
		if err != nil {
			return err
		}
		if answer := s.answer(request); answer != nil {
			if _, err := port.Write(answer); err != nil {
				return err
			}
		}
	}
}

// readRequest returns the next JSON object: hosts need not end it with a newline. It drops
// what is outside of objects, and cuts an object that is too long, which makes it invalid.
func readRequest(r io.ByteReader) ([]byte, error) {
	var request []byte
	var f framer
	for {
		b, err := r.ReadByte()
		switch {
		case err != nil:
			return nil, err
		case b == delimiter:
			request, f = nil, framer{}
		case f.depth > 0 || b == '{':
			if len(request) < maxRequest {
				request = append(request, b)
			}
			if f.add(b); f.depth == 0 {
				return request, nil
			}
		}
	}
}

// framer counts the braces that are open, but for those in strings.
type framer struct {
	depth           int
	quoted, escaped bool
}

func (f *framer) add(b byte) {
	switch {
	case f.escaped:
		f.escaped = false
	case b == '"':
		f.quoted = !f.quoted
	case f.quoted:
		f.escaped = b == '\\'
	case b == '{':
		f.depth++
	case b == '}':
		f.depth--
	}
}
