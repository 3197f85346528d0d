// Package compose turns Compose files into one file of the format of docker stack deploy. What that
// format lacks becomes a label that a node obeys, or is named with its file and line.
//
// Files that docker stack deploy accepts are read by its rules, so that they give the specs that they
// give there. All others are read by the Compose Specification.
//
// The package reads neither the disk nor the environment. That is why it follows include and extends
// itself, and takes only the rules for variables, env files and merging from compose-go.
//
// The part in objects*.go makes the objects of a stack from a Compose file, with the converter of
// docker stack deploy.
//
// The disk and the environment here are the node's and not the user's. So this package
// takes files and variables from the request only.
//
// It links much of docker/cli: only the node's assembly and the command line import it.
package compose
