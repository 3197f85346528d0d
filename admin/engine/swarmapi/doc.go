// Package swarmapi is the API of the swarm: its settings, nodes, services, tasks, secrets and
// configs.
//
// It runs nothing by itself: a request changes the store, and the manager's loops act on that. A
// request specifies the version of the object that it is based on, so that a client cannot
// unknowingly overwrite another client's change.
//
// Every change of a service passes the steps that servicesteps.go lists; see package pipeline.
//
// The files labels*.go check the skep.* labels of a service and of its container. They refuse misspelled or
// misplaced names, and invalid values. Labels that a service already has are not checked again, so a stored service
// can always be scaled and deployed.
//
// Some labels set options of docker run, and older versions of Skep stored them without checking their values or
// the caller's rights. Such labels are dormant: they have no effect until a request changes them and passes the
// checks, even if an admin updates another part of the service.
//
// Package stackplan plans the deploy of a stack with the same rules, through the dry runs in dryrun.go and the pipeline.
package swarmapi
