// Package apply checks a node file against the machine, and turns its keys into settings.
//
// The part in convert*.go turns the sections of a node file into the settings of the packages that use
// them. It reads the files that the sections name, and changes nothing.
//
// The file preflight.go checks a new node file against the machine: its cards, ports, disks and
// kernel. It changes nothing. Most checks look only at keys that change, so that a card or a disk that
// has failed does not stand in the way of other changes.
//
// The part in environment*.go applies the keys of the node file that are about the node's
// surroundings: the kernel's settings and modules, the proxy, and further certificate authorities.
package apply
