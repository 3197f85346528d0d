package runspec

import (
	"regexp"
	"strconv"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/blkiodev"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/store/errkind"
)

var deviceRule = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([acb]) (\d{1,9}|\*):(\d{1,9}|\*) ([rwm]{1,3})$`)
})

// deviceRules returns the devices that the container may use, beside the runtime's defaults.
func (in *Input) deviceRules() ([]specs.LinuxDeviceCgroup, error) {
	rules := []specs.LinuxDeviceCgroup{{Allow: in.Host.Privileged, Access: "rwm"}}
	for _, d := range in.Paths.Devices {
		rules = append(rules, specs.LinuxDeviceCgroup{
			Allow: true, Type: d.Node.Type, Major: &d.Node.Major, Minor: &d.Node.Minor, Access: d.Access,
		})
	}
	for _, text := range in.Host.DeviceCgroupRules {
		m := deviceRule().FindStringSubmatch(text)
		if m == nil {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid device cgroup rule format: '%s': want one like 'c 188:* rwm'", text)
		}
		kinds := []string{m[1]}
		if m[1] == "a" { // to the kernel it is all access to all devices, whatever follows
			kinds = []string{"b", "c"}
		}
		for _, kind := range kinds {
			rules = append(rules, specs.LinuxDeviceCgroup{
				Allow: true, Type: kind, Major: deviceNumber(m[2]), Minor: deviceNumber(m[3]), Access: m[4],
			})
		}
	}
	if in.Host.Privileged {
		return rules[:1], nil
	}
	return rules, nil
}

// deviceNumber returns nil for "*".
func deviceNumber(text string) *int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return nil
	}
	return &n
}

// blockIO returns the container's shares and limits of block devices, nil if it has none.
func (in *Input) blockIO(warn func(string)) *specs.LinuxBlockIO {
	h := &in.Host.Resources
	b := &specs.LinuxBlockIO{
		ThrottleReadBpsDevice: in.throttles(h.BlkioDeviceReadBps), ThrottleReadIOPSDevice: in.throttles(h.BlkioDeviceReadIOps),
		ThrottleWriteBpsDevice: in.throttles(h.BlkioDeviceWriteBps), ThrottleWriteIOPSDevice: in.throttles(h.BlkioDeviceWriteIOps),
	}
	switch {
	case in.Machine.BlockWeight:
		if h.BlkioWeight > 0 {
			b.Weight = new(h.BlkioWeight)
		}
		for _, d := range h.BlkioWeightDevice {
			b.WeightDevice = append(b.WeightDevice, specs.LinuxWeightDevice{LinuxBlockIODevice: in.Paths.Disks[d.Path], Weight: &d.Weight})
		}
	case h.BlkioWeight > 0 || len(h.BlkioWeightDevice) > 0:
		warn("Your kernel does not support Block I/O weight or the cgroup is not mounted. Weight discarded.")
	}
	if b.Weight == nil && len(in.Paths.Disks) == 0 {
		return nil
	}
	return b
}

func (in *Input) throttles(limits []*blkiodev.ThrottleDevice) (list []specs.LinuxThrottleDevice) {
	for _, d := range limits {
		list = append(list, specs.LinuxThrottleDevice{LinuxBlockIODevice: in.Paths.Disks[d.Path], Rate: d.Rate})
	}
	return list
}
