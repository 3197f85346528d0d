// Package httproute derives the configuration of the HTTP proxy from the swarm's state: the routes in the labels of
// services, and the certificates that they need. It also checks whether a service may have the routes that it asks for.
//
// It also counts the orders, failures and certificates that count towards the rate limits of an ACME CA, and says when
// the next attempt is allowed (quota.go).
package httproute
