// Package labelspec parses the labels that carry what the Engine API has no field for: the options of a
// service's container, and the addresses of its published ports.
//
// An error names the label and says what would be right. The package decides neither who may use a
// label nor whether a stored one applies.
//
// The file former.go marks the earlier versions of secrets and configs.
//
// Their data never changes. To give a name other data, one transaction renames the object and creates
// another, so the specs and tasks that refer to the first by its ID keep what they had. The mark is a
// label and no field, because nodes of earlier versions are still sent such an object.
//
// The file mesh.go has the options and limits of the routing mesh. The store checks them and the
// network implements them.
package labelspec
