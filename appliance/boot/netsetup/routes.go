package netsetup

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/admin/config"
)

// firstMetric plus the index of a device is the default metric of its routes. So if
// several have the same route, that of the first is used.
const firstMetric = 100

type route = config.Route

func defaultRoute(via netip.Addr) route {
	return route{To: netip.PrefixFrom(via, 0).Masked(), Via: via}
}

// wantedRoutes returns the routes with their metrics. Of those with one destination and
// metric the first counts, and the settings come before the leases.
func (d *device) wantedRoutes() (wanted []route) {
	all := slices.Clone(d.spec.Routes)
	for _, via := range d.spec.Gateways() {
		all = append(all, defaultRoute(via))
	}
	for _, l := range d.held() {
		all = append(all, l.routes...)
	}
	for _, r := range all {
		r.Metric = cmp.Or(r.Metric, firstMetric+d.index)
		if !slices.ContainsFunc(wanted, func(w route) bool { return w.To == r.To && w.Metric == r.Metric }) {
			wanted = append(wanted, r)
		}
	}
	return wanted
}

// setRoutes writes every route again: the kernel drops routes without notice when a
// device goes down or loses its last address.
func (d *device) setRoutes() error {
	wanted := d.wantedRoutes()
	var errs []error
	for r := range d.routes {
		if slices.Contains(wanted, r) {
			continue
		}
		if err := netlink.RouteDel(d.kernelRoute(r)); err != nil && !errors.Is(err, unix.ESRCH) {
			errs = append(errs, fmt.Errorf("remove the route to %s: %w", r.To, err))
			continue
		}
		delete(d.routes, r)
	}
	for _, r := range wanted {
		if err := netlink.RouteReplace(d.kernelRoute(r)); err != nil {
			errs = append(errs, fmt.Errorf("add a route to %s: %w", r.To, err))
			continue
		}
		d.routes[r] = true
	}
	return errors.Join(errs...)
}

func (d *device) kernelRoute(r route) *netlink.Route {
	out := &netlink.Route{LinkIndex: d.index, Dst: ipNet(r.To), Protocol: unix.RTPROT_DHCP, Priority: r.Metric}
	if r.Via.IsValid() && !r.Via.IsUnspecified() {
		out.Gw = r.Via.AsSlice()
		out.SetFlag(netlink.FLAG_ONLINK) // the router may be outside of all subnets
	} else {
		out.Scope = unix.RT_SCOPE_LINK
	}
	return out
}
