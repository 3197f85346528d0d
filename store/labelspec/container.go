package labelspec

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
)

// ContainerLabels returns the names of the container's labels.
func ContainerLabels() []string {
	return []string{
		Privileged, Devices, GPUs, DeviceRules, ShmSize, SecurityOpt, Tmpfs, PID, UTS, IPC, Cgroupns, CgroupParent,
		GroupAdd, Domainname, CPUShares, Cpuset, PostStart, PreStop,
	}
}

// Options returns those of a container's labels that [Apply] reads; nil if there are none.
func Options(labels map[string]string) (options map[string]string) {
	for _, label := range ContainerLabels() {
		if value, ok := labels[label]; ok {
			if options == nil {
				options = map[string]string{}
			}
			options[label] = value
		}
	}
	return options
}

// Apply adds what a container's labels ask for to its settings. An empty value asks for nothing.
// Lists that h has are not written to.
func Apply(labels map[string]string, c *container.Config, h *container.HostConfig) error {
	options := Options(labels)
	for _, label := range slices.Sorted(maps.Keys(options)) {
		value := strings.TrimSpace(options[label])
		if value == "" {
			continue
		}
		if err := set(label, value, c, h); err != nil {
			return fmt.Errorf("label %s: %w", label, err)
		}
	}
	return nil
}

func set(label, value string, c *container.Config, h *container.HostConfig) (err error) {
	switch label {
	case Privileged:
		h.Privileged, err = value == "true", oneOf(value, "true", "false")
	case Devices:
		err = addDevices(value, h)
	case GPUs:
		err = addGPUs(value, h)
	case DeviceRules:
		h.DeviceCgroupRules, err = appendList(h.DeviceCgroupRules, value, deviceRule)
	case ShmSize:
		h.ShmSize, err = size(value)
	case SecurityOpt:
		h.SecurityOpt, err = appendList(h.SecurityOpt, value, securityOption)
	case Tmpfs:
		h.Tmpfs, err = tmpfs(value)
	case PID:
		h.PidMode, err = container.PidMode(value), oneOf(value, "host")
	case UTS:
		h.UTSMode, err = container.UTSMode(value), oneOf(value, "host")
	case IPC:
		h.IpcMode, err = container.IpcMode(value), oneOf(value, "host", "private", "shareable", "none")
	case Cgroupns:
		h.CgroupnsMode, err = container.CgroupnsMode(value), oneOf(value, "host", "private")
	case CgroupParent:
		h.CgroupParent, err = word(value)
	case GroupAdd:
		h.GroupAdd, err = appendList(h.GroupAdd, value, word)
	case Domainname:
		c.Domainname, err = domain(value)
	case CPUShares:
		h.CPUShares, err = shares(value)
	case Cpuset:
		h.CpusetCpus = value
	case PostStart, PreStop: // they have no setting in Docker's API
		_, err = Hooks(value)
	}
	return err
}

func appendList[T any](to []T, value string, parse func(string) (T, error)) ([]T, error) {
	items, err := List(value)
	if err != nil {
		return nil, err
	}
	to = slices.Clip(to)
	for _, item := range items {
		parsed, err := parse(item)
		if err != nil {
			return nil, err
		}
		to = append(to, parsed)
	}
	return to, nil
}

// wrong returns the error for a value, of which it repeats only the beginning.
func wrong(value, want string) error {
	return fmt.Errorf("%.80q is not valid: want %s", value, want)
}

func oneOf(value string, allowed ...string) error {
	if slices.Contains(allowed, value) {
		return nil
	}
	return wrong(value, strings.Join(allowed, " or "))
}

func word(value string) (string, error) {
	if strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
		return "", wrong(value, "a name without spaces")
	}
	return value, nil
}

func domain(value string) (string, error) {
	const kernelLimit = 64
	if len(value) > kernelLimit {
		return "", errors.New("a domain name can have at most 64 bytes")
	}
	return word(value)
}

func size(value string) (int64, error) {
	n, err := units.RAMInBytes(value)
	if err != nil || n < 0 {
		return 0, wrong(value, "a size such as 64m, or a number of bytes")
	}
	return n, nil
}

func shares(value string) (int64, error) {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n != 0 && (n < 2 || n > 1<<18) {
		return 0, wrong(value, "a weight from 2 to 262144, such as 1024")
	}
	return n, nil
}
