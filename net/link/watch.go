// SPDX-License-Identifier: Apache-2.0

package link

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	rawnetlink "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// WatchPorts calls lost whenever a veth device whose name contains mark may have left its bridge or gone down, until ctx
// ends. It also calls it when the watch has started, because earlier changes are not reported.
func (c *Conn) WatchPorts(ctx context.Context, mark string, lost func()) error {
	conn, err := rawnetlink.Dial(unix.NETLINK_ROUTE, &rawnetlink.Config{Groups: unix.RTMGRP_LINK})
	if err != nil {
		return fmt.Errorf("watch links: %w", err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	lost()
	for {
		events, err := conn.Receive()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, unix.ENOBUFS): // events were dropped
			lost()
		case err != nil:
			return fmt.Errorf("watch links: %w", err)
		case slices.ContainsFunc(events, func(m rawnetlink.Message) bool { return c.isLostPort(m, mark) }):
			lost()
		}
	}
}

func (c *Conn) isLostPort(event rawnetlink.Message, mark string) bool {
	if event.Header.Type != unix.RTM_NEWLINK {
		return false
	}
	isLost := func(d Device) bool { return d.Kind == "veth" && (!d.Up || d.Master == 0) }
	l, err := netlink.LinkDeserialize(nil, event.Data)
	if err != nil || !strings.Contains(l.Attrs().Name, mark) || !isLost(device(l)) {
		return false
	}
	// Every device passes through that state while it is made and removed.
	now, exists, err := c.Device(l.Attrs().Name)
	return err != nil || exists && isLost(now)
}
