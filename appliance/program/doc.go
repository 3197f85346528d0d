// Package program is all that main needs of the node. Only on Linux does it link
// the node, so the same main is the command line on other systems.
package program
