// Package httpcmd has skep http, which manages the swarm's HTTP proxy.
//
// The file address.go has skep address, which manages floating addresses.
package httpcmd
