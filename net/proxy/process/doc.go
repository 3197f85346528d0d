// Package process runs a node's proxy (net/proxy) as a process of its own, so that sites stay up while
// the node restarts, and no parser of the internet's bytes shares memory with the swarm's keys.
//
// The node binds the ports in the machine's namespace, and starts its own program in the namespace from
// which the tasks are reached ([Main]). That process gives up root and all files before it gets the
// sockets. Both keep them, so whichever ends, they stay open: the next proxy gets them from the node,
// and the next node fetches them from the proxy, which it finds by a socket in the run directory.
//
// A proxy whose program or namespace is outdated is retired once its successor serves the same sockets.
// It finishes its requests and then ends.
//
// The file accesslog.go keeps the requests of a node's proxy on disk, within a limit.
//
// The log is a directory of numbered segments, each with lines of [proxy.Request.AppendLine]. Only the
// newest grows, and the oldest are removed. Nothing is synced, and a line that can't be read is skipped.
package process
