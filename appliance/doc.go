// Package appliance assembles a node, Skep's counterpart of dockerd, from the other packages, and runs it. DESIGN.md
// has a map of the packages below this one.
//
// # Startup
//
// [Boot] is the entry point (start.go). It reads the node file, which is the node's configuration, opens the node's
// components ("parts") in order, and runs them as one group: the first part that fails stops all the others. node.go
// lists the parts.
//
// Most of the node's files are encrypted with keys from its keystore. In a swarm with autolock, a manager's keystore
// opens only with the unlock key. Until it has that key the node is locked, and runs only the few parts that need no
// keys (locked.go).
//
// # Other files
//
// netstack*.go opens and closes the node's network components, and connects them to its data plane.
//
// httpproxy*.go connects the HTTP proxy to the node's cgroups, its API and its problem reports.
//
// front*.go has the listeners of the admin API. They stay open while the handler behind them is replaced, as happens
// when a locked node is unlocked.
//
// monitor.go serves /metrics and /skep/health.
//
// remount.go remounts the API's sockets in containers that still have the sockets of the node's previous process.
//
// priority.go gives the node's process a higher CPU priority than its containers.
//
// restart.go restarts the node with exec(2). The PID stays the same, so a restart works without a service manager,
// and systemd does not count it as a failure.
//
// resetnode.go removes everything that a stopped node has left on the machine, in dependency order.
//
// standalone*.go asks the managers to attach this node's standalone containers to swarm networks, and releases those
// attachments.
//
// The node chooses the ID of every attachment that it requests. It can therefore compare the leader's list of its
// attachments with those in use and release the rest, either at once or when a manager is reachable again. Stopping a
// container never waits for that.
//
// Unused attachments are released at startup and every five minutes. They are released by ID and never by container,
// because a delayed message could otherwise release the attachment of the container's next start. A container that
// its restart policy says should run waits for the managers indefinitely.
package appliance
