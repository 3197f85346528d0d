// Package nodetest runs real nodes for tests: the real binary, in a network
// namespace of its own, driven by the real docker command line. Package scripttest
// runs scripts against such nodes.
//
// A [Swarm] has several nodes. Each node runs on a machine, which is a set of namespaces of
// every kind. A test can switch the power of a machine off and on. All machines are
// connected to one switch, which drops packets as the test says.
//
// A [Node] belongs to one test. When the test ends, the node is reset. This removes
// everything that the node made in the kernel and ends every process that it started, also
// the containers, which otherwise run on without the node.
//
// Cutting a node's power kills the init process that holds its namespaces, and with it
// containers, mounts and links. Partitions are nft rules in the switch. Code that changes
// links runs on a thread that entered the right namespace, or not at all.
package nodetest
