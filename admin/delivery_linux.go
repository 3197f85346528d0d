package admin

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/pace"
)

// receiptTimeout limits the wait for a client to take what was sent to it.
const receiptTimeout = 10 * time.Second

var errNotReceived = errors.New("the client has not received the response")

// awaitReceipt waits until the send queue of conn is empty: a TCP peer has acknowledged it all, or the peer of a unix
// socket has read it. request is the context of the request. A connection without such a queue shows no loss.
func awaitReceipt(request context.Context, conn net.Conn) error {
	identified, isIdentified := conn.(*identifiedConn)
	if isIdentified {
		conn = identified.Conn
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	// A client that has the whole response may close the connection at once, which cancels the request.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(request), receiptTimeout)
	defer cancel()
	for {
		queued, hungUp, err := sendQueue(raw)
		switch {
		case err != nil:
			return err
		case queued == 0 && hungUp && isIdentified:
			// A unix socket's queue is also empty if its peer has closed it unread. The server's next read shows that, and
			// then cancels the request.
			select {
			case <-request.Done():
			case <-ctx.Done():
			}
			if identified.wasReset.Load() {
				return errNotReceived
			}
			return nil
		case queued == 0:
			return nil
		case pace.Pause(ctx, time.Millisecond) != nil:
			return errNotReceived
		}
	}
}

func sendQueue(raw syscall.RawConn) (queued int, hungUp bool, err error) {
	err = raw.Control(func(fd uintptr) {
		queued, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) // vsock has this only in newer kernels
		events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		_, _ = unix.Poll(events, 0) // then no event is set
		hungUp = events[0].Revents != 0
	})
	return queued, hungUp, err
}
