// Package treetest checks the rules that hold for the whole source tree: its layout and imports, the
// links and maps of its documents, and the list of functions that delete data.
package treetest
