// Package syspaths names the paths in /proc and /sys that matter to containers.
package syspaths

import "slices"

// MaskedPaths returns the paths that containers cannot read by default. A node may have
// more.
func MaskedPaths() []string {
	return []string{
		"/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/latency_stats",
		"/proc/sched_debug", "/proc/scsi", "/proc/timer_list", "/proc/timer_stats",
		"/sys/devices/virtual/powercap", "/sys/firmware",
	}
}

// ReadonlyPaths returns the paths that containers cannot write by default.
func ReadonlyPaths() []string {
	return []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"}
}

// Without reports whether a choice of paths leaves one of the usual ones out.
// No choice is the usual one.
func Without(chosen, usual []string) bool {
	return chosen != nil && slices.ContainsFunc(usual, func(p string) bool { return !slices.Contains(chosen, p) })
}
