// Package datapath decides whether a path on a host may hold a service's data.
//
// A task that writes to a bind mount has to stay on the node with that data. A mount of a system path, such as
// /etc/localtime, must not tie the task to a node in this way.
package datapath

import (
	"path"
	"slices"
	"strings"
)

// Is reports whether a bind mount of a path can hold a task's data. Sockets, devices and
// the machine's own files are often mounted without "ro", and every node has them.
func Is(source string) bool {
	p := path.Clean(source)
	if !path.IsAbs(p) || p == "/" || p == "/etc" || p == "/usr" || path.Ext(p) == ".sock" || path.Ext(p) == ".socket" {
		return false
	}
	return !slices.ContainsFunc([]string{
		"/dev", "/proc", "/sys", "/run", "/var/run", "/var/lock", "/tmp/.X11-unix", "/var/lib/docker/containers",
		"/boot", "/bin", "/sbin", "/lib", "/lib64", "/usr/bin", "/usr/sbin", "/usr/lib", "/usr/local/bin", "/usr/share/zoneinfo", "/usr/share/ca-certificates",
		"/etc/localtime", "/etc/timezone", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/etc/machine-id", "/etc/os-release",
		"/etc/passwd", "/etc/group", "/etc/ssl/certs",
	}, func(dir string) bool { return p == dir || strings.HasPrefix(p, dir+"/") })
}

// InContainer reports whether an anonymous volume at a path can hold a task's data. Many images declare /tmp or /run only
// for the speed of their temporary files.
func InContainer(target string) bool { return Is(target) && path.Clean(target) != "/tmp" }
