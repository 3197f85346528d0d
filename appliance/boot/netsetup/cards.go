package netsetup

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	rtnl "github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Card is a network card.
type Card struct {
	Name string
	// MAC is the card's own address in lower case, also while a bond gives it another.
	MAC string
}

// PhysicalCards returns the machine's network cards: the links that have a device.
func PhysicalCards() []Card { return cardsIn("/sys/class/net") }

func cardsIn(root string) (all []Card) {
	entries, _ := os.ReadDir(root)
	for _, e := range entries {
		dir := filepath.Join(root, e.Name())
		if _, err := os.Stat(dir + "/device"); err != nil || isAccelerator(dir) {
			continue
		}
		mac, err := os.ReadFile(dir + "/bonding_slave/perm_hwaddr")
		if err != nil {
			mac, err = os.ReadFile(dir + "/address")
		}
		if text := strings.TrimSpace(string(mac)); err == nil && len(text) == len("00:00:00:00:00:00") {
			all = append(all, Card{e.Name(), text})
		}
	}
	return all
}

// isAccelerator reports whether a card is the virtual function behind another card, as
// with Azure's accelerated networking. It has that card's MAC and must get no address.
func isAccelerator(dir string) bool {
	_, err := os.Stat(dir + "/master/device")
	return err == nil
}

// subscribe returns a socket that receives the changes of links and addresses.
func subscribe() (*rtnl.Conn, error) {
	c, err := rtnl.Dial(unix.NETLINK_ROUTE, &rtnl.Config{Groups: unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR})
	if err != nil {
		return nil, fmt.Errorf("watch network interfaces: %w", err)
	}
	return c, nil
}

// watch asks for a pass when one of the devices changes, or when events were lost.
func (n *Network) watch(ctx context.Context, events *rtnl.Conn) {
	for ctx.Err() == nil {
		if all, err := events.Receive(); err != nil || slices.ContainsFunc(all, n.concerns) {
			n.Rescan()
		}
	}
}

func (n *Network) concerns(m rtnl.Message) bool {
	if len(m.Data) < 8 {
		return false
	}
	index := int(binary.NativeEndian.Uint32(m.Data[4:])) // in both ifinfomsg and ifaddrmsg
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range n.devices {
		if d.index == index {
			return true
		}
	}
	return false
}
