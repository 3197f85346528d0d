package runspec

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/store/devicespec"
	"skep/store/errkind"
)

// refusal is a part of a request that is not supported. name is its flag on the command
// line, or else its path in JSON. instead says what works, if something does.
type refusal struct {
	requested     bool
	name, instead string
}

// Check rejects requests for new containers that ask for something unsupported. Existing
// containers are not checked: they start as they did before.
func Check(h *container.HostConfig) error {
	if err := checkModes(h); err != nil {
		return err
	}
	if err := refuseFirst(append(refusedHost(h), refusedResources(&h.Resources)...)); err != nil {
		return err
	}
	if err := checkLimits(&h.Resources); err != nil {
		return err
	}
	for _, r := range h.DeviceRequests {
		if err := devicespec.Check(r); err != nil {
			return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
		}
	}
	return checkSecurity(h.SecurityOpt)
}

func refuseFirst(list []refusal) error {
	for _, r := range list {
		if r.requested {
			return Unsupported(r.name, r.instead)
		}
	}
	return nil
}

var cpuList = regexp.MustCompile(`^(\d+(-\d+)?(,|$))*$`)

// checkLimits rejects values that no kernel takes.
func checkLimits(r *container.Resources) error {
	throttles := slices.Concat(r.BlkioDeviceReadBps, r.BlkioDeviceReadIOps, r.BlkioDeviceWriteBps, r.BlkioDeviceWriteIOps)
	text := ""
	switch {
	case slices.Contains(throttles, nil) || slices.Contains(r.BlkioWeightDevice, nil) || slices.Contains(r.Ulimits, nil):
		text = "a list of ulimits or block I/O limits has an entry that is null"
	case r.CPUShares < 0:
		text = fmt.Sprintf("invalid CPU shares (%d): value must be a positive integer", r.CPUShares)
	case r.CPUPeriod != 0 && (r.CPUPeriod < 1000 || r.CPUPeriod > 1_000_000):
		text = "CPU cfs period can not be less than 1ms (i.e. 1000) or larger than 1s (i.e. 1000000)"
	case r.CPUQuota > 0 && r.CPUQuota < 1000:
		text = "CPU cfs quota can not be less than 1ms (i.e. 1000)"
	case r.BlkioWeight > 1000:
		text = "Range of blkio weight is from 10 to 1000"
	case !cpuList.MatchString(r.CpusetCpus):
		text = "Invalid value " + r.CpusetCpus + " for cpuset cpus: want a list like 0-2,4"
	case !cpuList.MatchString(r.CpusetMems):
		text = "Invalid value " + r.CpusetMems + " for cpuset mems: want a list like 0-2,4"
	default:
		return nil
	}
	return errkind.Errorf(errdefs.ErrInvalidArgument, "%s", text)
}

// Unsupported returns the error for a part of a request that is not supported. instead
// says what to use, and may be empty.
func Unsupported(name, instead string) error {
	if instead != "" {
		instead = ": " + instead
	}
	return errkind.Errorf(errdefs.ErrNotImplemented, "%s is not supported%s", name, instead)
}

func checkModes(h *container.HostConfig) error {
	for _, m := range []struct {
		valid      bool
		what, mode string
	}{
		{h.CgroupnsMode.Valid(), "cgroup namespace", string(h.CgroupnsMode)},
		{h.IpcMode.Valid(), "IPC", string(h.IpcMode)},
		{h.PidMode.Valid(), "PID", string(h.PidMode)},
		{h.UTSMode.Valid(), "UTS", string(h.UTSMode)},
		{h.UsernsMode.Valid(), "user namespace", string(h.UsernsMode)},
	} {
		if !m.valid {
			return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid %s mode: %s", m.what, m.mode)
		}
	}
	return nil
}

func refusedHost(h *container.HostConfig) []refusal {
	return []refusal{
		{h.Cgroup != "", "HostConfig.Cgroup", ""},
		{len(h.StorageOpt) > 0, "--storage-opt", ""},
		{h.Umask != nil, "HostConfig.Umask", ""},
		{!isOurs(h.Runtime), "--runtime=" + h.Runtime, `there is only "runc"`},
		{!h.Isolation.IsDefault(), "--isolation=" + string(h.Isolation), `on Linux there is only "default"`},
	}
}

func isOurs(runtime string) bool {
	return runtime == "" || runtime == "runc" || runtime == "io.containerd.runc.v2" || runtime == nvidiaRuntime
}

func refusedResources(r *container.Resources) []refusal {
	const windows = "it is for Windows"
	return []refusal{
		{r.CPURealtimePeriod != 0, "--cpu-rt-period", ""},
		{r.CPURealtimeRuntime != 0, "--cpu-rt-runtime", ""},
		{r.CPUCount != 0, "HostConfig.CpuCount", windows},
		{r.CPUPercent != 0, "HostConfig.CpuPercent", windows},
		{r.IOMaximumIOps != 0, "HostConfig.IOMaximumIOps", windows},
		{r.IOMaximumBandwidth != 0, "HostConfig.IOMaximumBandwidth", windows},
	}
}

// checkSecurity rejects labels and profiles of security modules, which the node does not
// use. Options that switch them off are accepted, and so are labels on a machine without SELinux,
// where Docker has no use for them either.
func checkSecurity(opts []string) error {
	for _, opt := range opts {
		key, value := securityOption(opt)
		switch {
		case key == "label" && value != "disable" && enforcesSELinux():
			return Unsupported("--security-opt "+opt, "this node does not use SELinux")
		case key == "apparmor" && value != "unconfined" && value != "docker-default":
			return Unsupported("--security-opt "+opt, "this node does not use AppArmor")
		case key == "systempaths" && value != "unconfined":
			return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid --security-opt 2: %q", opt)
		}
	}
	return nil
}

func enforcesSELinux() bool {
	_, err := os.Stat("/sys/fs/selinux/enforce")
	return err == nil
}

// securityOption splits "key=value", or "key:value", the older form.
func securityOption(opt string) (key, value string) {
	key, value, ok := strings.Cut(opt, "=")
	if !ok {
		key, value, _ = strings.Cut(opt, ":")
	}
	return key, value
}
