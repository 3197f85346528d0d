// Package dataplane configures the swarm's networks on this node: overlay networks, load balancing, the routing mesh
// and DNS. The managers send the desired state of all networks, called the view, and this package makes the kernel
// match it.
//
// [Plane.Set] receives the view. Pure functions (plan.go and the files next to it) turn it into the configuration of
// each subsystem: net/wireguard is the tunnel between nodes, if the swarm has one, net/overlay carries Ethernet frames,
// net/balance forwards services' virtual IPs to tasks, net/ingress publishes ports on all nodes, and net/dns resolves
// names. [Plane.Run] applies these configurations in an order that ensures that no name or virtual IP points to an
// address that is not reachable yet. Then it acknowledges the view.
//
// A [Plane] also implements the Networks interface of exec/containers/netconf: it connects containers to the node's own
// networks (net/attach) and to the swarm's.
//
// It allocates nothing and decides nothing about tasks. What it knows of other nodes
// comes from the managers alone.
//
// # Order
//
// New peers and networks are added first. Then load balancers, the routing mesh and DNS names are updated, then old
// peers and networks are removed, and finally the view is acknowledged. A node waits for these acknowledgements before
// it stops a task, so it never stops a task to which other nodes still send connections. A view that could not be
// applied is retried and not acknowledged.
//
// A container is registered before it reads the current plan, and follows every later one. A network stays while a
// registered container uses it. [Plane.Connect] makes the namespace and bridge, the endpoints, the services, the mesh
// and the names, in that order; a failed step undoes all, and Disconnect runs them in reverse. Connect waits 20 s for
// networks that the node has not received yet. Rewire changes a running container: first its record, then its devices.
// A new process finds containers by the records of net/attach, compares their devices once, and changes nothing until
// it has received all their networks, or for 30 s.
//
// # Failures
//
// When gossip suspects that a node is dead, its endpoints are removed from load balancers and DNS and their connections
// are closed, until the node is alive again. The last endpoints of a service are never removed this way. An encrypted
// network is created only once the kernel encrypts with the managers' keys; if the kernel does not support encryption,
// the task is rejected. The node's own decisions can only take traffic away from an endpoint, never add any. The
// ingress network exists on a node as soon as any port is published.
//
// Check ('skep network check') compares the kernel, load balancers and DNS names with the plan, and changes nothing.
// Health ('skep status') reports the load balancing mode, missing kernel features, the networks and ports that failed
// and why, and repairs.
package dataplane
