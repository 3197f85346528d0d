// Package httproute answers what the swarm's state says about the HTTP proxy: which routes there are,
// which certificates they need, and whether a service may have the routes that it asks for.
//
// The file quota.go counts the orders, failures and certificates that an ACME authority limits, and
// says when it allows the next attempt.
package httproute
