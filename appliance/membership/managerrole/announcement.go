package managerrole

import (
	"fmt"
	"net"
	"net/netip"
	"time"

	"skep/appliance/membership/address"
)

const (
	// format is the text of the datagram: the swarm's ID, its epoch, the control port.
	format = "skep-manager %s %d %d\n"
	// AnnouncePeriod is the least time between two announcements to one node.
	AnnouncePeriod = time.Second
	// LostAfter is how long a node has no leader before it counts its managers as lost: longer
	// than an election.
	LostAfter = 5 * time.Second
)

// Announcement returns the datagram of a manager.
func Announcement(cluster string, epoch uint64, port uint16) []byte {
	return fmt.Appendf(nil, format, cluster, epoch, port)
}

// AnnouncePort returns the port of an announcement that is of this swarm and no earlier epoch.
func AnnouncePort(text, cluster string, epoch uint64) (port uint16, ok bool) {
	var theirCluster string
	var theirEpoch uint64
	_, err := fmt.Sscanf(text, format, &theirCluster, &theirEpoch, &port)
	return port, err == nil && theirCluster == cluster && theirEpoch >= epoch
}

// Announce sends a datagram to the link on which the machine has an address of IPv4.
func Announce(from netip.Addr, text []byte) {
	if !from.Is4() || from.IsLoopback() {
		return
	}
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0)))
	if err != nil {
		return // the address is a router's
	}
	defer conn.Close()
	_, _ = conn.WriteToUDP(text, &net.UDPAddr{IP: net.IPv4bcast, Port: address.DefaultPort}) // not every link can
}
