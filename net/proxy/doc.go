// Package proxy is the swarm's HTTP proxy, and the relay for published ports on IPv6.
//
// A [Server] follows a [Config] on sockets that it is given. It opens no listener and reads no file, so
// it needs no privileges. Package process runs it for a node.
//
// The part in upstream*.go reaches the tasks behind the proxy. It chooses among them, keeps
// connections to them, and tries another one only where that can't repeat an effect. It knows nothing
// of routes and clients.
//
// For HTTP/1.1 it does not use [net/http.Transport]: that passes each request through two more
// goroutines, and can't promise that a backend which has left gets no further request.
package proxy
