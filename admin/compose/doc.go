// Package compose translates Compose files into a single file in the format of docker stack deploy. A key that this
// format does not support becomes a label that Skep's nodes act on, or else is reported with its file and line. [Load]
// is the entry point for the command line, and [ReadObjects] the one for a server.
//
// A Swarm stack file is read by the rules of docker stack deploy, so that it gives the same specs as with Docker. A
// Compose project is read by the Compose Specification. kind.go says which of the two a stack is.
//
// The files objects*.go then turn the translated file into the swarm's services, networks, secrets and configs, with
// the converter of docker stack deploy.
//
// The package also runs on managers, whose disk and environment are not the user's. It therefore reads neither, and
// gets all files and variables from its caller. That is also why it follows include and extends itself, and takes
// only the rules for variables, env files and merging from compose-go.
//
// It links much of docker/cli, so only the code that assembles a node and the command line import it.
package compose
