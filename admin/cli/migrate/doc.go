// Package migrate has skep migrate, which moves the services of a Docker Swarm to a swarm of Skep on
// the same machines or on others, and back. DESIGN.md has the phases and the invariants.
//
// The part in far*.go works on a machine of Docker's that has no node of Skep, through Docker's API
// alone.
//
// What needs the machine's files is done by a helper: this program, in a container there. A copy
// runs between the helper and a node, through the command.
//
// The part in proof*.go decides, without I/O, what is tried before a move and must work again after it.
//
// A [Check] names something that answers, in terms that hold in both swarms. The connections that
// try it depend on where the tasks run, so they are derived anew for each [ProofSide].
package migrate
