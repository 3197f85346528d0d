// Package control implements the server and the client of the control port, over which nodes talk to managers. It is
// one TCP port on every manager. It accepts only TLS 1.3, and carries three protocols (chosen by ALPN): h2 for requests
// and streams, skep-raft/1 for Raft's own framing, and skep-session/1 for the messages of an agent's session.
//
// The peer's certificate identifies it; the [Authorizer] decides what it may do now. The
// Authorizer is called when a connection begins, at every request, and again after
// [Port.Reauthorize], which closes all connections whose [Class] has changed. An identity
// is taken only from the certificate of the connection itself, never from another node's
// message. No connection outlives its certificates.
//
// Each class has a mux of its own: a route that a class was not given does not exist for
// it. A path with the prefix of the other class of nodes is served as one of the caller's
// own class, since a node may not know yet that its role has changed.
//
// The hello {protocol, cluster, epoch, from, to} opens every Raft connection and session,
// and is a header of every request. It gives nodes of other swarms, and managers from before
// a forced recovery, an error that explains the refusal.
//
// The package keeps no list of nodes and does not retry: callers do.
//
// A connection is closed below its TLS, so that nothing can delay the close. Go's verification of certificates is off
// on both sides and pki.Verify does it (chain, names, usage, swarm): Go's needs a new pool for each change of roots,
// and skips parts when it resumes a session. Status 401 comes from the authorization alone, 501 means that there is no
// route, 421 names the leader, and every other status is the handler's. The dialer keeps one HTTP/2 connection per
// manager while it has requests, pings it when it is silent, and replaces it when the node has a new certificate;
// requests in progress finish on the old one.
package control

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"skep/pki"
)

// Class is the class of a caller, which decides on its routes.
type Class string

// The classes, from the least. Unknown is a node whose certificate is not accepted. Early is one
// whose certificate is newer than this manager's state. Removed is a node that certainly was removed from the swarm.
const (
	Unknown   Class = ""
	Early     Class = "early"
	Removed   Class = "removed"
	Anonymous Class = "anonymous" // shows no certificate
	Worker    Class = "worker"
	Manager   Class = "manager"
)

// prefix returns the path prefix of the routes of a class.
func (c Class) prefix() string {
	switch c {
	case Anonymous:
		return "/a/v1"
	case Worker:
		return "/w/v1"
	case Manager:
		return "/m/v1"
	default:
		return ""
	}
}

// classOf returns the class for a certificate's role.
func classOf(role string) Class {
	switch role {
	case pki.Manager:
		return Manager
	case pki.Worker:
		return Worker
	default:
		return Unknown
	}
}

// Authorizer returns the class of a node with a verified certificate: Unknown, Early, Removed,
// Worker or Manager, never more than the certificate's role. With raft the node requests a
// Raft connection, which only the class Manager may have.
type Authorizer func(n pki.Node, raft bool) Class

// Route is a route for some classes. Its pattern is one of [http.ServeMux] with
// a method; the prefix of the class is added to its path.
type Route struct {
	For     []Class
	Pattern string
	Handler http.Handler
}

// Row is a route of one class.
type Row struct {
	Class   Class
	Pattern string // "POST /w/v1/session"
}

// route makes the mux of each class.
func route(routes []Route) (map[Class]*http.ServeMux, []Row, error) {
	muxes := map[Class]*http.ServeMux{Anonymous: http.NewServeMux(), Worker: http.NewServeMux(), Manager: http.NewServeMux()}
	for _, mux := range muxes {
		mux.HandleFunc("/", noRoute)
	}
	var table []Row
	for _, r := range routes {
		if len(r.For) == 0 {
			return nil, nil, fmt.Errorf("route %q has no caller class", r.Pattern)
		}
		method, path, ok := strings.Cut(r.Pattern, " ")
		if !ok || method == "" || !strings.HasPrefix(path, "/") || r.Handler == nil {
			return nil, nil, fmt.Errorf("route %q is not METHOD /path, or has no handler", r.Pattern)
		}
		for _, c := range r.For {
			mux := muxes[c]
			if mux == nil {
				return nil, nil, fmt.Errorf("route %q is for unknown class %q", r.Pattern, c)
			}
			row := Row{Class: c, Pattern: method + " " + c.prefix() + path}
			if slices.Contains(table, row) {
				return nil, nil, fmt.Errorf("route %q is registered twice for class %s", r.Pattern, c)
			}
			table = append(table, row)
			mux.Handle(row.Pattern, r.Handler)
		}
	}
	return muxes, table, nil
}

// errClosed is the error of a port or dialer that was closed.
var errClosed = errors.New("control: closed")
