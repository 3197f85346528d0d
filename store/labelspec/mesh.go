package labelspec

// How a service's published ports treat the addresses of clients.
const (
	SourcePreserve = "preserve" // the service sees them
	SourceSNAT     = "snat"     // it sees that of the node that they came to
)

// KeptPorts is how many of a service's ports the routing mesh publishes with the
// addresses of clients: each takes a port of every task for each node.
const KeptPorts = 40

// LastSlot is the highest number that a node can have in the routing mesh; the
// lowest is 1.
const LastSlot = 1<<10 - 1
