// Package process runs a node's HTTP proxy (net/proxy) as a process of its own. Sites then stay up while the node
// restarts, and the code that parses requests from the internet shares no memory with the swarm's keys.
//
// The node binds the ports in the machine's network namespace, and starts its own binary as the proxy ([Main]) in the
// namespace from which the tasks are reached. That process gives up root and all access to files before it gets the
// listening sockets. Both processes hold those sockets, so they stay open if either exits. A new proxy gets them from
// the node. A new node process fetches them from the proxy, which it finds by a Unix socket in the run directory.
//
// A proxy whose binary or namespace is outdated is retired once its successor serves the same sockets. It finishes its
// requests and then exits.
//
// The proxy cannot write files, so the node fetches the lines of the access log from it, and stores them (accesslog.go).
package process
