// Package appliance makes a node out of the parts of the other packages and
// runs it. [Boot] opens them in order and runs them as one group, whose first failure
// ends all; the list is in node.go. DESIGN.md has the map of the packages below it.
//
// The part in netstack*.go opens and closes the network parts of a node, and connects them to its data
// plane.
//
// The part in httpproxy*.go connects a node's HTTP proxy to the node: to its cgroups, its API and its
// problems.
//
// The part in front*.go has the listeners of a node's admin API. They stay open while the handler
// behind them changes, as it does when a locked node is unlocked.
//
// The file monitor.go answers the requests by which a node is monitored: /metrics and /skep/health.
//
// The file remount.go mounts the API's sockets again in the containers that had those of an earlier
// process of the node.
//
// The file priority.go gives the node's process more processor time than its containers.
//
// The file restart.go replaces the node's process by a new one with the same ID, so that a restart
// needs no service manager and is no event for one.
//
// The file resetnode.go removes from a machine what a stopped node has left there, in the order in
// which the parts depend on each other.
//
// The part in standalone*.go asks the managers to attach this node's standalone containers to the
// swarm's networks, and releases the attachments.
//
// The node chooses the ID of every attachment that it requests. So it can compare the
// leader's list of this node's attachments with those in use, and release the others, at
// once or when a manager answers again. The end of a container never waits for that.
//
// It releases unused attachments at its start and every five minutes, by ID and never by
// container: a late message could otherwise hit the attachment of the container's next
// start. A container whose restart policy wants it to run waits for managers without
// limit.
package appliance
