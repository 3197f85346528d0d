package endpoint

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Options are the driver-opt of a container or a service on one network.
type Options map[string]string

const (
	optionInterface = "com.docker.network.endpoint.ifname"
	optionSysctls   = "com.docker.network.endpoint.sysctls"
)

// Interface returns the name that the user chose for the device, if any.
func (o Options) Interface() string { return o[optionInterface] }

// Sysctls returns the device's settings, such as net.ipv4.conf.IFNAME.forwarding=1.
func (o Options) Sysctls() []string {
	if list := o[optionSysctls]; list != "" {
		// The command line writes all options in lower case.
		return strings.Split(strings.ReplaceAll(list, ".ifname.", ".IFNAME."), ",")
	}
	return nil
}

// DisablesIPv6 reports whether the device can have no IPv6 address, by these options or by
// the sysctls of its container.
func (o Options) DisablesIPv6(sysctls map[string]string) bool {
	return sysctls["net.ipv6.conf.all.disable_ipv6"] == "1" || Local{Sysctls: o.Sysctls()}.DisablesIPv6()
}

// interfaceSysctl matches the setting of a sysctl of one interface.
var interfaceSysctl = regexp.MustCompile(`^net\.(ipv4|ipv6|mpls)\.\w+\.IFNAME\.\w+=.+$`)

// CheckValues rejects a name and sysctls that no device can have.
func (o Options) CheckValues() error {
	if name := o.Interface(); name != "" {
		if err := CheckInterfaceName(name); err != nil {
			return fmt.Errorf("interface %q: %w", name, err)
		}
	}
	for _, sysctl := range o.Sysctls() {
		if !interfaceSysctl.MatchString(sysctl) {
			return fmt.Errorf("sysctl %q is not of the form net.ipv4.conf.IFNAME.forwarding=1", sysctl)
		}
	}
	return nil
}

// CheckKeys rejects options that no driver has.
func (o Options) CheckKeys() error {
	for _, key := range slices.Sorted(maps.Keys(o)) {
		if key != optionInterface && key != optionSysctls {
			return fmt.Errorf("driver-opt %s has no effect; the supported options are %s and %s", key, optionInterface, optionSysctls)
		}
	}
	return nil
}

// CheckInterfaceName rejects a name that users cannot give to a device.
func CheckInterfaceName(name string) error {
	if ok, _ := regexp.MatchString(`^\w[\w.-]{0,14}$`, name); !ok || name == "all" || name == "default" {
		return errors.New("an interface name must consist of 1 to 15 letters, digits and _.-")
	}
	return nil
}
