// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"skep/net/endpoint"
	"skep/net/nft"
)

// A container that is only on internal networks still gets a device on the default bridge if it publishes a port on its
// node, and a default route for the replies. It must not open connections through that device. The rule for that is in
// the container's namespace, because the node's table does not see what goes to other containers on the bridge.

// repliesTable is the name of the table in such a container's namespace.
const repliesTable = "skep-internal"

// replyDevice returns the name of the device through which a container may only reply, or "" if it has none.
func (b *defaultBridge) replyDevice(r *record) string {
	hasWayOut := slices.ContainsFunc(r.Requested.Locals, func(l endpoint.Local) bool { return !l.Internal })
	if !r.Requested.Internal || hasWayOut {
		return ""
	}
	d, _ := r.Made.DeviceOn(b.IDs[onBridge])
	return d.Interface
}

// limitToReplies writes or removes that table when a container's networks change. The thread is in its namespace.
func (b *defaultBridge) limitToReplies(old, next *record) error {
	device := b.replyDevice(next)
	if device == "" && b.replyDevice(old) == "" {
		return nil
	}
	c, err := nft.Open()
	if err != nil {
		return err
	}
	if device == "" {
		return errors.Join(c.Delete(nft.Inet, repliesTable), c.Close())
	}
	out := nft.Rule{}.OutName(device)
	// The reset makes a connection fail at once, as it does in a container without the device.
	rules := []nft.Rule{out.Established().Accept(), out.Proto(unix.IPPROTO_TCP).Reset(), out.Drop()}
	t := nft.Table{Family: nft.Inet, Name: repliesTable, Chains: []nft.Chain{nft.BaseChain("output", "filter", nft.Output, 0, rules...)}}
	return errors.Join(c.Replace(t), c.Close())
}
