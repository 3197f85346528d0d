package nodetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Tap records the frames at a port of the switch.
type Tap struct {
	fd     int
	frames [][]byte // what was taken from the socket
}

// tapRoom is the size of the socket's buffer in bytes, which holds the frames until they are
// read.
const tapRoom = 64 << 20

// OpenTap starts to record the frames of a machine. The caller closes the tap.
func (s *Swarm) OpenTap(port string) (*Tap, error) { return s.net.openTap(port) }

// OpenPublicTap is [Swarm.OpenTap] for the public card of a rented machine.
func (s *Swarm) OpenPublicTap(port string) (*Tap, error) { return s.internet.openTap(port) }

func (s *netSwitch) openTap(port string) (*Tap, error) {
	t := &Tap{fd: -1}
	err := inside(s.ns, func() error {
		l, err := netlink.LinkByName(port)
		if err != nil {
			return err
		}
		all := binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, unix.ETH_P_ALL))
		if t.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0); err != nil {
			return err
		}
		return errors.Join(
			unix.SetsockoptInt(t.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, tapRoom),
			unix.Bind(t.fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: l.Attrs().Index}),
		)
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("tap %s: %w", port, err), t.Close())
	}
	return t, nil
}

// Close ends the recording.
func (t *Tap) Close() error {
	if t.fd < 0 {
		return nil
	}
	return unix.Close(t.fd)
}

// Read reads the frames since the last call. It fails if the buffer was too small for them.
func (t *Tap) Read() error {
	b := make([]byte, 1<<17)
	for {
		n, _, err := unix.Recvfrom(t.fd, b, unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		if err != nil {
			return fmt.Errorf("read tap: %w", err)
		}
		t.frames = append(t.frames, bytes.Clone(b[:n]))
	}
	s, err := unix.GetsockoptTpacketStats(t.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err == nil && s.Drops > 0 {
		err = fmt.Errorf("%d frames were not kept", s.Drops)
	}
	return err
}

// Count returns how many frames were read, how many of them are encrypted, and how many contain a text.
func (t *Tap) Count(text string) (frames, encrypted, legible int) {
	for _, f := range t.frames {
		if isEncrypted(f) {
			encrypted++
		}
		if bytes.Contains(f, []byte(text)) {
			legible++
		}
	}
	return len(t.frames), encrypted, legible
}

// isEncrypted reports whether a frame has data of IPsec or of WireGuard.
func isEncrypted(frame []byte) bool {
	const (
		protocol      = 14 + 9      // in the header of IPv4
		payload       = 14 + 20 + 8 // of UDP
		wireGuardData = "\x04\x00\x00\x00"
	)
	if len(frame) < payload || binary.BigEndian.Uint16(frame[12:]) != unix.ETH_P_IP {
		return false
	}
	return frame[protocol] == unix.IPPROTO_ESP ||
		frame[protocol] == unix.IPPROTO_UDP && bytes.HasPrefix(frame[payload:], []byte(wireGuardData))
}
