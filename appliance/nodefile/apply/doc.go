// Package apply checks a node file, the node's configuration, against the machine, and turns its keys into settings.
// It has three parts.
//
// convert*.go turn the sections of a node file into the settings of the packages that use them. They read the files
// that the sections name, and change nothing.
//
// preflight.go checks a new node file against the machine: its network interfaces, ports, disks and kernel. It
// changes nothing. Most checks look only at keys that change, so that a failed interface or disk does not block other
// changes.
//
// environment*.go apply the keys that are about the node's surroundings: the kernel's settings and modules, the proxy
// for outgoing requests, and additional certificate authorities.
package apply
