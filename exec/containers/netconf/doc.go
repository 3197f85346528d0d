// Package netconf turns a container's network settings into an endpoint: it checks the networks, links and ports that
// the user asked for, connects the container to them, and describes the result for the API. It does not create networks,
// and reaches them through the interface [Networks].
//
// It also generates a container's /etc/hosts and /etc/resolv.conf, and edits them in place while the container runs
// (etcfiles*.go). validate*.go rejects requests for containers that would be invalid on any node.
package netconf
