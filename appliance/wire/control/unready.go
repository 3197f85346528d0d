package control

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"golang.org/x/sync/errgroup"
)

// A manager that is locked, or whose disk is full, cannot open its replica, and a locked one has no certificate either.
// The others must still be able to tell it from a lost machine, or they would be recovered without its newer state.

// unreadyBanner takes the place of a TLS record's header, which has five bytes.
const unreadyBanner = "WAIT\n"

// ErrUnready is the error of a connection to [ServeUnready]. Anybody at that address may have caused it.
var ErrUnready = errors.New("the manager runs, but is locked or has a full disk")

// ServeUnready makes every connection to ln fail with [ErrUnready], until ctx ends. It closes ln.
func ServeUnready(ctx context.Context, ln net.Listener) {
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })()
	defer func() { _ = ln.Close() }()
	var conns errgroup.Group
	defer func() { _ = conns.Wait() }()
	conns.SetLimit(64)
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		conns.Go(func() error {
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			_ = conn.SetDeadline(time.Now().Add(time.Second))
			_, _ = io.WriteString(conn, unreadyBanner)
			_, _ = io.Copy(io.Discard, conn) // to close it with unread data would reset it, and lose the banner
			return conn.Close()
		})
	}
}

// asUnready turns the handshake error that the banner causes into [ErrUnready].
func asUnready(err error) error {
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(record.RecordHeader[:]) == unreadyBanner {
		return ErrUnready
	}
	return err
}
