// Package program is main's only link to the node's code. It imports that code only on Linux, so on macOS and Windows
// the same main builds just the command line.
package program
