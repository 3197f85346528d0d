package membership

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"

	"skep/pki/identity"
)

// requestedAddresses are addresses or names of interfaces, as in a request or the node file.
type requestedAddresses struct{ listen, advertise, dataPath string }

// addresses are the node's own: listen is the control port's, advertise is what other
// nodes connect to, dataPath is for the traffic between containers.
type addresses struct {
	listen, advertise netip.AddrPort
	dataPath          netip.Addr
}

// usualListen is the docker command line's default.
const usualListen = "0.0.0.0:2377"

func (m *Membership) addresses(as requestedAddresses) (a addresses, err error) {
	return m.addressesFor(as, "")
}

func (m *Membership) listenAddress(listen string, links []Link) (netip.AddrPort, error) {
	if listen == "" || listen == usualListen {
		listen = m.cfg.File.Listen
	}
	return resolveListen(listen, links)
}

// addressesFor returns the node's addresses. If the node has several and none was
// requested, it advertises the one from which remote is reached.
func (m *Membership) addressesFor(as requestedAddresses, remote string) (a addresses, err error) {
	links, err := m.cfg.Links()
	if err != nil {
		return a, err
	}
	if a.listen, err = m.listenAddress(as.listen, links); err != nil {
		return a, err
	}
	advertise := cmp.Or(as.advertise, m.cfg.File.Advertise)
	if a.advertise, err = resolveAdvertise(advertise, a.listen, links); err != nil {
		local := localAddressTo(remote)
		if advertise != "" || !local.IsValid() {
			return a, err
		}
		a.advertise = netip.AddrPortFrom(local, a.listen.Port())
	}
	a.dataPath, err = resolveDataPath(cmp.Or(as.dataPath, m.cfg.File.DataPath.Address), a.advertise.Addr(), links)
	return a, err
}

// localAddressTo returns the address from which this machine connects to remote, if
// there is a route.
func localAddressTo(remote string) netip.Addr {
	if remote == "" {
		return netip.Addr{}
	}
	// This sends nothing: the kernel only chooses a route.
	c, err := net.Dial("udp", withPort(remote)) //nolint:noctx // sends nothing and waits for nobody
	if err != nil {
		return netip.Addr{}
	}
	defer func() { _ = c.Close() }()
	local, ok := c.LocalAddr().(*net.UDPAddr)
	if !ok {
		return netip.Addr{}
	}
	return local.AddrPort().Addr().Unmap()
}

// currentAddresses returns the addresses of a node that starts again in its swarm. If
// none can be chosen now, it keeps the one that it advertised before, or its successor.
func (m *Membership) currentAddresses(ctx context.Context, st identity.State) (a addresses, err error) {
	links, err := m.cfg.Links()
	if err != nil {
		return a, err
	}
	if a.listen, err = m.listenAddress(st.ListenAs, links); err != nil {
		return a, err
	}
	if a.advertise, err = resolveAdvertise(cmp.Or(m.cfg.File.Advertise, st.AdvertiseAs), a.listen, links); err != nil {
		if a.advertise, err = netip.ParseAddrPort(st.Advertise); err != nil {
			return a, fmt.Errorf("read address: %w", err)
		}
		if cmp.Or(m.cfg.File.Advertise, st.AdvertiseAs) == "" {
			a.advertise = netip.AddrPortFrom(successor(a.advertise.Addr(), links), a.advertise.Port())
		}
	}
	if a.dataPath, err = resolveDataPath(cmp.Or(m.cfg.File.DataPath.Address, st.DataPathAs), a.advertise.Addr(), links); err != nil {
		m.cfg.Logger.WarnContext(ctx, "no data path address of its own", "err", err)
		a.dataPath = a.advertise.Addr()
	}
	return a, nil
}

// withPort adds Swarm's port to an address that has none.
func withPort(addr string) string {
	if hasPort(addr) {
		return addr
	}
	return net.JoinHostPort(addr, fmt.Sprint(defaultPort))
}
