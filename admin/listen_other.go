//go:build !linux

package admin

import (
	"context"
	"errors"
	"net"
	"os"
)

// errNeedsLinux refuses the listeners whose peers the Linux kernel identifies.
var errNeedsLinux = errors.New("only Linux serves the API on unix sockets and vsock")

func listenUnix(context.Context, string, map[uint32]Role) (net.Listener, error) {
	return nil, errNeedsLinux
}

func inheritUnix(*os.File, string, map[uint32]Role) (net.Listener, error) {
	return nil, errNeedsLinux
}

func listenVsock(string) (net.Listener, error) { return nil, errNeedsLinux }

// awaitReceipt shows no loss: nodes run only on Linux.
func awaitReceipt(context.Context, net.Conn) error { return nil }
