package api

import "net/netip"

// Disk is a disk or a partition, in the reply to GET /skep/os/disks.
type Disk struct {
	Name string
	// Parent is the disk of a partition.
	Parent        string `json:",omitempty"`
	Size          int64
	Model, Serial string
	// Content is the kind of file system or partition table, "empty" or "unknown".
	Content, Label string
	// Use is where it is mounted, or "system" for the disk that the machine started from.
	Use string
}

// Network is the reply to GET /skep/os/network.
type Network struct {
	Interfaces  []Interface
	Routes      []NetworkRoute
	DNS, Search []string
}

// Interface is a network interface that the node did not make for containers.
type Interface struct {
	Name, MAC, Driver string
	// State is "up", "down" or "no carrier".
	State string
	MTU   int
	// Bond is the interface that this one is a part of.
	Bond      string `json:",omitempty"`
	Addresses []netip.Prefix
}

// NetworkRoute is a route of the kernel's main table.
type NetworkRoute struct {
	To        netip.Prefix
	Via       netip.Addr `json:",omitzero"`
	Interface string
	Metric    int
}

// DiskKey is the body of POST /skep/os/unlock, and the reply to POST /skep/os/recovery-key.
type DiskKey struct{ Key string }

// DataLock is the reply to GET /skep/os/unlock.
type DataLock struct {
	// Locked is set if the machine waits for the key of its data partition, and New if that
	// partition is yet to be made with the key.
	Locked, New bool
}
