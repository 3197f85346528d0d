// Package labelspec names and parses Skep's labels. They carry the settings that Docker's Engine API has no field for,
// such as the options of a service's container and the addresses of its published ports. names.go lists them all.
//
// An error names the label and says which values are valid. The package decides neither who may use a label nor whether
// a stored one applies.
//
// Two files have more than a parser. former.go renames and marks the earlier versions of a secret or config whose data
// was replaced. mesh.go has the options and limits of the routing mesh, which the store checks and the network
// implements.
package labelspec
