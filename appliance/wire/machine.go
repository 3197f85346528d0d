package wire

import "net/netip"

// Machine is what a node reports of its network to every manager. It has a route of its own.
type Machine struct {
	// Addresses are those of the node's control port, if it is a manager.
	Addresses []netip.AddrPort
	// Routed are the subnets that the machine has routes to.
	Routed []netip.Prefix
	// Hosts are the names and addresses at which users reach the node, if it is a manager.
	Hosts []string
	// Reached are the addresses that the node has for managers, beside the advertised ones.
	Reached []netip.AddrPort
}

// MachineReply is a manager's answer to a [Machine].
type MachineReply struct {
	// Addresses are those that the managers have reported, by node ID.
	Addresses map[string][]string
	// Up has the host names of the managers that the leader reaches, by node ID. Only the leader sets it.
	Up map[string]string
	// Nodes is the size of the swarm. The larger it is, the less often nodes report.
	Nodes int
	// Candidates are further addresses, as host:port, at which some manager may answer.
	Candidates []string
}
