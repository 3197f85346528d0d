package boot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// The OS image has no systemd or sysctl.conf, so the init process sets the kernel's parameters and the resource limits
// itself. This file also parses the kernel's command line.

// sysctls returns the OS image's default kernel settings. They are set before any network driver is loaded, because
// an interface copies the "default" settings when it is created.
func sysctls() map[string]string {
	return map[string]string{
		"kernel.panic":         "10",
		"kernel.panic_on_oops": "1",
		"kernel.pid_max":       "262144",
		// Rely on the containers' memory limits, not on the kernel's overcommit heuristic.
		"vm.overcommit_memory":          "1",
		"fs.inotify.max_user_instances": "8192",
		// Elasticsearch, databases and machines with many containers need these. On other systems they are set by
		// systemd or by following Docker's manual.
		"vm.max_map_count":            "1048576",
		"fs.file-max":                 "9223372036854775807",
		"fs.aio-max-nr":               "1048576",
		"fs.inotify.max_user_watches": "524288",
		"net.ipv4.ip_forward":         "1",
		// Forwarding normally makes the kernel ignore router advertisements. accept_ra=2 keeps accepting them.
		"net.ipv6.conf.all.forwarding":    "1",
		"net.ipv6.conf.default.accept_ra": "2",
		"net.ipv4.tcp_keepalive_time":     "600",
		"net.ipv4.tcp_keepalive_intvl":    "60",
		// The kernel must not choose the node's ports for other programs.
		"net.ipv4.ip_local_reserved_ports": "2376,2377,4789,7946",
	}
}

func setSysctls() error {
	var errs []error
	for name, value := range sysctls() {
		path := "/proc/sys/" + strings.ReplaceAll(name, ".", "/")
		if err := os.WriteFile(path, []byte(value), 0); err != nil {
			errs = append(errs, fmt.Errorf("set %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// raiseLimits raises the resource limits that the node and its containers inherit. It also limits transparent huge
// pages to programs that ask for them, because Redis and other databases advise against "always".
func raiseLimits() error {
	const openFiles = 1 << 20                                                             // the kernel's fs.nr_open
	_ = os.WriteFile("/sys/kernel/mm/transparent_hugepage/enabled", []byte("madvise"), 0) // not every kernel has them
	return errors.Join(
		// Use package syscall for this one, or Go would restore the original limit in child processes.
		syscall.Setrlimit(unix.RLIMIT_NOFILE, &syscall.Rlimit{Cur: openFiles, Max: openFiles}),
		unix.Setrlimit(unix.RLIMIT_NPROC, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}),
	)
}

// arguments are the arguments on the kernel's command line, by name.
type arguments map[string]string

func parseArguments(line string) arguments {
	a := arguments{}
	for word := range strings.FieldsSeq(line) {
		name, value, _ := strings.Cut(word, "=")
		a[name] = strings.Trim(value, `"`)
	}
	return a
}

func (m *machine) readArguments(context.Context) error {
	line, err := os.ReadFile("/proc/cmdline")
	maps.Copy(m.args, parseArguments(string(line)))
	return err
}
