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

// sysctls returns the kernel's settings. They are set before there is a network card,
// because a new card takes over "default".
func sysctls() map[string]string {
	return map[string]string{
		"kernel.panic":         "10",
		"kernel.panic_on_oops": "1",
		"kernel.pid_max":       "262144",
		// The containers' memory limits decide, not the kernel's estimate for the machine.
		"vm.overcommit_memory":          "1",
		"fs.inotify.max_user_instances": "8192",
		// What Elasticsearch, databases and many containers need, and systemd or Docker's manual sets.
		"vm.max_map_count":            "1048576",
		"fs.file-max":                 "9223372036854775807",
		"fs.aio-max-nr":               "1048576",
		"fs.inotify.max_user_watches": "524288",
		"net.ipv4.ip_forward":         "1",
		// 2 accepts router advertisements although the machine forwards.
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

// raiseLimits raises the limits that the node and its containers inherit. Huge pages are used only
// where a program asks for them: Redis warns of anything else, and databases advise against it.
func raiseLimits() error {
	const openFiles = 1 << 20                                                             // the kernel's fs.nr_open
	_ = os.WriteFile("/sys/kernel/mm/transparent_hugepage/enabled", []byte("madvise"), 0) // not every kernel has them
	return errors.Join(
		// By syscall, so that Go does not give children the former limit.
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
