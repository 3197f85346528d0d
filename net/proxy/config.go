package proxy

import "skep/net/proxyconfig"

// The types of package proxyconfig, under the names that this package and its users write.
type (
	// Config is all that a proxy serves.
	Config = proxyconfig.Config
	// Route is a route of a service with the tasks that serve it.
	Route = proxyconfig.Route
	// KeyPair is a certificate chain and its key.
	KeyPair = proxyconfig.KeyPair
	// Relay is a published port that answers on IPv6.
	Relay = proxyconfig.Relay
	// Port is a port at which a proxy listens.
	Port = proxyconfig.Port
)
