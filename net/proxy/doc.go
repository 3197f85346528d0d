// Package proxy is the swarm's HTTP reverse proxy. It also relays published ports on IPv6.
//
// A [Server] serves the routes of a [Config] on sockets that it is given. It opens no listener and reads no file, so it
// needs no privileges. Package process runs it for a node.
//
// upstream*.go connects to the backends, which are the tasks behind the proxy. It chooses among them, pools connections
// to them, and retries a request on another backend only if the first cannot have acted on it. It knows nothing of
// routes and clients.
//
// For HTTP/1.1 it does not use [net/http.Transport], which passes each request through two more goroutines, and cannot
// guarantee that a removed backend gets no further request.
package proxy
