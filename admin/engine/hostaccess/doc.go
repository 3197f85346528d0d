// Package hostaccess refuses callers below admin the options that give access to the host.
//
// Package rights decides which options those are. This package looks up the networks and volumes
// that a request names, on other nodes if necessary, and applies the decision to the caller.
package hostaccess
