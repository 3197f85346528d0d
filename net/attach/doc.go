// Package attach connects containers to the node's own networks: bridge, host,
// none, and those that users create.
//
// A container gets a network namespace, which is pinned below the run directory and
// outlives this process. It has a device on each of its networks. One of them has the
// default route, and published ports lead to it.
//
// Each attachment has a record beside the namespaces, so that a new process
// finds everything as it was, without any effect on traffic. The names of everything
// in the kernel contain the node's scope, so several nodes can share a machine.
//
// [Attach.Connect] reserves the ports and an address. On a new thread it makes the
// namespace and the devices, and pins the namespace last. If a step fails or the
// process dies before, the namespace ends with the thread, and with it the devices.
// Then it writes the record, and then the rules for published ports.
//
// Concurrent calls share the slow steps: the first one that may write the rules, or
// remove devices, does the work for all that wait. The kernel takes as long to remove
// one device as fifty.
//
// The package does not start or watch containers, and does not balance over nodes.
//
// The file defaultbridge.go makes the node's own network: a bridge in the node's network namespace,
// with a subnet that the node routes.
//
// The subnet is chosen once, so that it overlaps no subnet that the machine uses. It
// is kept on disk with the IDs of the networks in the API. [defaultBridge.Ensure] makes what
// is missing, and may be called at any time. Its rules are made by net/publish.
//
// The part in local*.go defines the networks that users create on one node: bridge, macvlan and ipvlan
// networks, and those that only hold a configuration.
//
// [DefineLocal] is pure: it checks a request and chooses what the user left open. A [LocalStore]
// keeps the results on disk.
package attach
