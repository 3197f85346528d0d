package cli

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
)

// guestTimeout limits how long connecting to a virtual machine takes.
const guestTimeout = 5 * time.Second

// dialGuest connects to a virtual machine. Root connects from a port below 1024,
// by which the node recognises it.
func dialGuest(ctx context.Context, cid, port uint32) (guestConn, error) {
	ctx, cancel := context.WithTimeout(ctx, guestTimeout)
	defer cancel()
	c, err := socket.Socket(unix.AF_VSOCK, unix.SOCK_STREAM, 0, "vsock", nil)
	if err != nil {
		return nil, err
	}
	if os.Geteuid() == 0 {
		err = unix.EADDRINUSE
		for from := uint32(1023); from > 0 && errors.Is(err, unix.EADDRINUSE); from-- {
			err = c.Bind(&unix.SockaddrVM{CID: unix.VMADDR_CID_ANY, Port: from})
		}
	}
	if err == nil {
		_, err = c.Connect(ctx, &unix.SockaddrVM{CID: cid, Port: port})
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}
