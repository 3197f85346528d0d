// Package swarmtest has the tests and benchmarks that run the built binary as real nodes, each in its own namespaces.
//
// Most tests are scripts of docker and skep commands with their expected output: those in testdata use one node, and
// those in testdata/swarm several. Package scripttest lists the commands that a script can use. The other packages
// below e2e test one feature each, and need more setup.
package swarmtest
