// Package migration is the only code that knows the forms in which earlier format levels hold data. Everything else
// sees today's fields. It has no I/O and no clock.
//
// There are three kinds of migration:
//
//   - [Raise] and [Lower] convert between the fields of level 7 and the texts that hold the same at level 6 (text.go).
//     They run in both directions, because a swarm keeps level 6 for a while, and its nodes may run 1.2.0.
//   - [Upgrade] converts each object that the store decodes (upgrade.go). It is for forms that 1.2.0 converts in the same
//     way, so that the replicas of both versions stay equal.
//   - [Pending] lists the changes that a new leader makes through the log (steps.go). It is for everything that
//     depends on other objects, or that 1.2.0 would not do by itself.
package migration
