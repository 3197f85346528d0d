package apply

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"skep/net/link"
	"skep/store/durable"
)

// SysctlPath returns the file of a setting. In a name a slash stands for a dot, as in sysctl(8).
func SysctlPath(name string) string {
	return "/proc/sys/" + strings.NewReplacer(".", "/", "/", ".").Replace(name)
}

// SetSysctls sets the wanted settings of the kernel. A setting that an earlier call has made, and that is no
// longer wanted, gets its original value back. The original values are kept in file, which outlives the
// process but not a reboot.
func SetSysctls(wanted map[string]string, file string) error {
	former := map[string]string{}
	if text, err := os.ReadFile(file); err == nil {
		_ = json.Unmarshal(text, &former) // then the values stay until the next reboot
	}
	if len(former)+len(wanted) == 0 {
		return nil
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(former)) {
		if _, still := wanted[name]; !still {
			_ = setSysctl(name, former[name]) // its interface or module may be gone
			delete(former, name)
		}
	}
	for name := range wanted {
		if _, known := former[name]; !known {
			if value, err := os.ReadFile(SysctlPath(name)); err == nil {
				former[name] = string(value)
			}
		}
	}
	// The original values are saved before they are overwritten.
	text, _ := json.Marshal(former) // cannot fail
	errs = append(errs, durable.ReplaceFile(file, text, 0o600))
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		errs = append(errs, setSysctl(name, wanted[name]))
	}
	return errors.Join(errs...)
}

// SetImageSysctls does as [SetSysctls] on the OS image, whose kernel is the node's alone. There
// half-closed connections to published ports last as long as those to a service's address, unless
// wanted says otherwise. PID 1 cannot set that: it is the node that loads connection tracking.
func SetImageSysctls(wanted map[string]string, file string) error {
	return errors.Join(link.KeepHalfClosed(), SetSysctls(wanted, file))
}

func setSysctl(name, value string) error {
	f, err := os.OpenFile(SysctlPath(name), os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(strings.TrimSuffix(value, "\n") + "\n")
		err = errors.Join(err, f.Close())
	}
	if failed, ok := errors.AsType[*os.PathError](err); ok {
		return fmt.Errorf("sysctls: set %s to %q: %w", name, value, failed.Err)
	}
	return err
}
