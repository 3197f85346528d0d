// Package nodecheck words what the core parts of a node find of themselves as problems for "skep status". Its functions
// take the parts' own types, and read nothing.
package nodecheck
