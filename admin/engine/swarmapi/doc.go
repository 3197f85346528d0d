// Package swarmapi is the API of the swarm: its settings, nodes, services, tasks, secrets and
// configs, and the plan for a stack.
//
// It runs nothing by itself: a request changes the store, and the manager's loops act on that. A
// change names the object's version that it is based on, so that no client overwrites another's
// change unseen.
//
// The part in labels*.go checks the skep.* labels of a service and of its container at a deploy.
//
// It refuses names that are misspelled or misplaced, and wrong values of the labels of package labelspec.
// What a service already has is not checked again, so a stored service can always be scaled and deployed.
//
// Earlier versions stored labels without a check of values or rights. The options among those are
// dormant: they have no effect until a request changes them, whoever else updates the service.
//
// The part in stackfiles*.go serves the Compose files that stacks were deployed from.
//
// A file is a note beside a stack: nothing that runs depends on it. So keeping one never raises the
// swarm's format level, and a client sends it only after it has deployed the stack.
package swarmapi
