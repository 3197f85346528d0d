// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/moby/ipvs"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"skep/net/link"
)

// errNoIPVS is returned if the kernel has no IPVS, or has it in a module that is
// not loaded.
var errNoIPVS = errors.New("this kernel does not support IPVS")

// openIPVS opens a handle for IPVS in the network namespace of the thread. The
// module was loaded when the node started. moby/ipvs runs modprobe for it once per
// process, which then has nothing to do; without the module it is not called.
func openIPVS() (*ipvs.Handle, error) {
	err := findFamily("IPVS")
	if errors.Is(err, unix.ENOENT) {
		return nil, errNoIPVS
	}
	if err != nil {
		return nil, fmt.Errorf("look up the netlink family of IPVS: %w", err)
	}
	handle, err := ipvs.New("")
	if err != nil {
		return nil, fmt.Errorf("open IPVS: %w", err)
	}
	return handle, nil
}

// findFamily asks the kernel for a family of generic netlink. It writes the header itself:
// netlink.GenlFamilyGet sends two bytes of the heap that lie behind its own.
func findFamily(name string) error {
	req := nl.NewNetlinkRequest(nl.GENL_ID_CTRL, 0)
	req.AddRawData([]byte{nl.GENL_CTRL_CMD_GETFAMILY, nl.GENL_CTRL_VERSION, 0, 0})
	req.AddRawData(nl.NewRtAttr(nl.GENL_CTRL_ATTR_FAMILY_NAME, nl.ZeroTerminated(name)).Serialize())
	_, err := req.Execute(unix.NETLINK_GENERIC, 0)
	return err
}

// listIPVS lists all services of the namespace with their destinations, sorted.
func listIPVS(handle *ipvs.Handle) ([]ipvsService, error) {
	list, err := link.List(handle.GetServices)
	if err != nil {
		return nil, fmt.Errorf("list IPVS services: %w", err)
	}
	services := make([]ipvsService, 0, len(list))
	for _, from := range list {
		s := parseService(from)
		destinations, err := link.List(func() ([]*ipvs.Destination, error) { return handle.GetDestinations(from) })
		if err != nil {
			return nil, fmt.Errorf("list destinations of IPVS service %s: %w", s.ipvsKey, err)
		}
		for _, d := range destinations {
			address, _ := netip.AddrFromSlice(d.Address)
			s.destinations = append(s.destinations, ipvsDestination{netip.AddrPortFrom(address, d.Port), d.Weight})
		}
		services = append(services, s)
	}
	return sortServices(services), nil
}

func parseService(from *ipvs.Service) ipvsService {
	s := ipvsService{tag: from.Timeout}
	if from.FWMark != 0 {
		s.ipvsKey = markKey(from.FWMark, from.AddressFamily == unix.AF_INET6)
		return s
	}
	address, _ := netip.AddrFromSlice(from.Address)
	s.key = key{address, uint8(from.Protocol), from.Port}
	return s
}

// runIPVS runs the commands in order. If one fails, the others run all the same;
// the errors are joined.
func runIPVS(handle *ipvs.Handle, commands []ipvsCommand) error {
	var errs []error
	for _, c := range commands {
		if err := c.run(handle); err != nil {
			errs = append(errs, fmt.Errorf("ipvs %s: %w", c, err))
		}
	}
	return errors.Join(errs...)
}

func (c ipvsCommand) run(handle *ipvs.Handle) error {
	s, d := c.service.format(), c.destination.format()
	switch c.verb {
	case addService:
		return handle.NewService(s)
	case deleteService:
		return handle.DelService(s)
	case addDestination:
		return handle.NewDestination(s, d)
	case updateDestination:
		return handle.UpdateDestination(s, d)
	case deleteDestination:
		return handle.DelDestination(s, d)
	}
	return errors.ErrUnsupported
}

// format returns the service in the form of moby/ipvs, without its destinations.
func (s ipvsService) format() *ipvs.Service {
	to := &ipvs.Service{
		FWMark: s.mark, Address: s.address.AsSlice(), Protocol: uint16(s.proto), Port: s.port,
		AddressFamily: unix.AF_INET, SchedName: ipvs.RoundRobin, Timeout: s.tag,
		Netmask: ^uint32(0), // of IPv4
	}
	if s.address.Is6() {
		to.AddressFamily, to.Netmask = unix.AF_INET6, 128 // the prefix's length
	}
	return to
}

func (d ipvsDestination) format() *ipvs.Destination {
	return &ipvs.Destination{
		Address: d.address.Addr().AsSlice(), Port: d.address.Port(), Weight: d.weight, ConnectionFlags: ipvs.ConnectionFlagMasq,
	}
}
