// Package netconf turns a container's network settings into an endpoint: it checks the
// networks, links and ports that the user asked for, connects the container to them, and
// describes the result for the API. It does not make networks, see [Networks].
//
// The part in etcfiles*.go generates a container's /etc/hosts and /etc/resolv.conf, and edits them in
// place while the container runs.
//
// The part in validate*.go rejects requests for containers that are invalid on any node.
package netconf
