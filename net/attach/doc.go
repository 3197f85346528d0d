// Package attach connects containers to the node's own networks: bridge, host, none, and those that users create. It
// does not start or watch containers, and does not load balance across nodes.
//
// A container gets a network namespace, which is pinned by a mount below the run directory and so outlives this
// process. It has a device on each of its networks. One of them has the default route, and published ports are
// forwarded to it.
//
// Each attachment has a record file next to the namespaces, so that a new process finds everything as it was, without
// any effect on traffic. The name of every kernel object contains a short ID of the node, its scope, so several nodes
// can share a machine.
//
// [Attach.Connect] reserves the ports and an address. On a new thread it makes the namespace and the devices, and pins
// the namespace last. If a step fails or the process dies before that, the namespace is destroyed with the thread, and
// the devices with it. Then Connect writes the record, and then the rules for published ports.
//
// Concurrent calls share the slow steps: the first call that gets to write the rules, or to remove devices, does so for
// all that wait. The kernel takes as long to remove one device as fifty.
//
// The default bridge (defaultbridge.go) is in the node's network namespace. Its subnet is chosen once, so that it
// overlaps no subnet that the machine uses, and is kept on disk. [defaultBridge.Ensure] creates any missing part, and
// may be called at any time. Package net/publish makes its rules.
//
// Users can create bridge, macvlan and ipvlan networks, and networks that only hold a configuration (local*.go).
// [DefineLocal] is pure: it checks a request and fills in the defaults. A [LocalStore] keeps the results on disk.
package attach
