// Package engine is the Docker Engine API, versions 1.24 to 1.56, over the
// swarm's store and this node's runtime, with one file per resource.
//
// Its routes, JSON, texts and status codes are Docker's. An error is always
// {"message": …}. A request for something that is not implemented gets 501 and a
// text that names it; no option is silently ignored. A change to the swarm names
// the object's version that it is based on, so that no client overwrites another's
// change unseen.
//
// Package admin enforces the role that each route declares; only access to the
// host through a container is checked here, with package rights. The package runs
// nothing by itself: a request changes the store, and the manager's loops act on that.
package engine
