// Package httpcmd has the commands for reaching services from outside the swarm.
//
// skep http manages the swarm's HTTP proxy: its settings, its routes and access log, and the certificates that it
// gets from an ACME CA such as Let's Encrypt.
//
// skep address (address.go) manages floating IPs: addresses that the swarm keeps assigned to one healthy node.
package httpcmd
