package proxy

import (
	"bufio"
	"errors"
	"math"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxResponseHeader = 256 << 10
	// A backend's machine is taken for dead when a packet was repeated deadRetransmits times, which takes
	// three seconds nearby. The kernel would go on for a quarter of an hour.
	deadRetransmits = 4
	watchInterval   = 500 * time.Millisecond
	// After a slow handshake, those repeats take 45 seconds. So half of them suffice once the kernel's pause, which
	// doubles with each, has reached deadPause.
	deadPause = 8 * time.Second
	// A stream on which the proxy sends nothing is probed instead. It ends 20 seconds after its machine.
	probeIdle     = 10 * time.Second
	probeInterval = 2 * time.Second
	probeCount    = 5
)

var (
	errDead       = errors.New("backend's node does not respond")
	errLongHeader = errors.New("header of the response is too long")
)

// watched is a connection whose Read fails early if the other machine is dead. A slow program is waited for.
type watched struct {
	*net.TCPConn
	raw     syscall.RawConn
	backend *Backend
	// The others belong to the goroutine that reads.
	watching bool
	probing  bool  // Read times out at once
	left     int64 // bytes that may be read
}

func watch(tcp *net.TCPConn, b *Backend) *watched {
	raw, _ := tcp.SyscallConn() // it is open
	w := &watched{TCPConn: tcp, raw: raw, backend: b, watching: true, left: math.MaxInt64}
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: probeIdle, Interval: probeInterval, Count: probeCount})
	_ = tcp.SetReadDeadline(time.Now().Add(watchInterval))
	return w
}

// Read renews the deadline only when it has passed, so most requests don't touch a timer.
func (w *watched) Read(b []byte) (int, error) {
	if w.probing {
		return 0, os.ErrDeadlineExceeded
	}
	if w.left <= 0 {
		return 0, errLongHeader
	}
	for {
		n, err := w.TCPConn.Read(b)
		if w.left -= int64(n); err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if w.dead() {
			w.backend.avoid()
			return 0, errDead
		}
		interval := watchInterval
		if !w.watching {
			interval = idleTime
		}
		_ = w.SetReadDeadline(time.Now().Add(interval))
	}
}

func (w *watched) dead() (dead bool) {
	_ = w.raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		needed := uint8(deadRetransmits)
		if time.Duration(info.Rto)*time.Microsecond >= deadPause {
			needed /= 2
		}
		dead = info.Retransmits >= needed
	})
	return dead
}

// upstreamConn is a connection for HTTP/1.1.
type upstreamConn struct {
	*watched
	stream     Stream // watched, or TLS over it
	serverName string // of TLS
	reader     *bufio.Reader
	writer     *bufio.Writer
	since      time.Time // when it became idle
	abort      func()
}

func newConn(tcp *net.TCPConn, b *Backend) *upstreamConn {
	w := watch(tcp, b)
	return &upstreamConn{watched: w, stream: w, reader: bufio.NewReader(w), writer: bufio.NewWriter(tcp), abort: func() { _ = tcp.Close() }}
}

// quiet reports whether the backend has neither closed an idle connection nor sent anything on it. Such
// bytes would be taken for the response to another client's request.
func (c *upstreamConn) quiet() (quiet bool) {
	_ = c.raw.Control(func(fd uintptr) {
		var b [1]byte
		_, err := unix.Read(int(fd), b[:])
		quiet = errors.Is(err, unix.EAGAIN)
	})
	return quiet
}
