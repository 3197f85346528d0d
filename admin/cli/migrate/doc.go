// Package migrate implements skep migrate, which moves the services of a Docker Swarm to a Skep swarm on the same
// machines or on others, and back. Services that share networks or volumes move together, as a group. A journal on
// disk records the phase of each group, so an interrupted command can be repeated. Package plan computes the groups,
// and DESIGN.md has the phases and the invariants.
//
// The files far*.go are for a move to other machines. Docker's machines then have no Skep node, so the command
// reaches them only through Docker's API. For work on their files it starts a helper: this program, in a container
// there. The data of a volume flows between the helper and a Skep node, relayed by the command.
//
// The files proof*.go decide, without I/O, what is tested before a move and must work again after it. A [Check]
// names such a thing, for example a published port, in terms that apply to both swarms. The connections that test it
// depend on where the tasks run, so they are derived again for each swarm ([ProofSide]).
package migrate
