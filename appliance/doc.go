// Package appliance assembles a node, Skep's counterpart of dockerd, from the other packages, and runs it. DESIGN.md
// has a map of the packages below this one.
//
// [Boot] is the entry point (start.go). It reads the node file, which is the node's configuration, opens the node's
// components ("parts") in order, and runs them as one group: the first part that fails stops all the others.
//
// node.go lists the parts with their dependencies. Each is a package below parts, so they cannot refer to each other in
// a circle. features.go lists the additions to the core. api.go and routes.go connect both to the API, and swarm.go and
// nodemux.go to the swarm.
//
// Most of the node's files are encrypted with keys from its keystore. In a swarm with autolock, a manager's keystore
// opens only with the unlock key. Until it has that key the node is locked, and runs only the few parts that need no
// keys (locked.go).
//
// restart.go restarts the node with exec(2). The PID stays the same, so a restart works without a service manager,
// and systemd does not count it as a failure.
package appliance
