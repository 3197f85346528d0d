package membership

import (
	"os"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
	"skep/appliance/membership/address"
	"skep/appliance/membership/managerrole"
	"skep/pki/identity"
	"skep/store/tunnel"
)

// found makes the node the first of a new swarm. After its last write the node is a
// member, also if the process ends.
func (m *Membership) found(req swarm.InitRequest) error {
	if req.ListenAddr == "" {
		return address.Invalid(`invalid ListenAddr "": invalid empty address; the usual one is %s`, address.UsualListen)
	}
	addr, err := m.chooser().Choose(addressesOf(req))
	if err != nil {
		return err
	}
	wireGuard := tunnel.IsPublic(addr.DataPath)
	if chosen := m.cfg.File.DataPath.WireGuard; chosen != nil {
		wireGuard = *chosen
	}
	id, err := managerrole.NewSwarm(req, m.parts.Describe(swarm.TLSInfo{}), addr, wireGuard, time.Now())
	if err != nil {
		return err
	}
	if err := m.makeRoom(); err != nil {
		return err
	}
	id.ListenAs, id.AdvertiseAs, id.DataPathAs = req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr
	return m.become(id)
}

// addressesOf returns the addresses of a request to found a swarm.
func addressesOf(req swarm.InitRequest) address.Requested {
	return address.Requested{Listen: req.ListenAddr, Advertise: req.AdvertiseAddr, DataPath: req.DataPathAddr}
}

// become makes id the node's identity.
func (m *Membership) become(id identity.State) error {
	return m.cfg.Keys.Update(func(s *identity.State) error {
		*s = id
		return nil
	})
}

// initRequest makes a request of the node file's init section.
func initRequest(c config.Swarm) swarm.InitRequest {
	req := swarm.InitRequest{
		ListenAddr:    c.Listen,
		AdvertiseAddr: c.Advertise,
		DataPathAddr:  c.DataPath.Address,
		DataPathPort:  uint32(c.DataPath.Port),
		Availability:  swarm.NodeAvailability(c.Availability),
	}
	req.AutoLockManagers = c.Init.Autolock
	req.Spec.CAConfig.NodeCertExpiry = c.Init.CertExpiry
	for _, p := range c.Init.AddressPool {
		req.DefaultAddrPool = append(req.DefaultAddrPool, p.Base)
		req.SubnetSize = uint32(p.Size)
	}
	return req
}

// makeRoom clears the disk for the state of a swarm. The managers send tasks and networks
// again. Raft data that is still there is not known to be this node's, so it is kept.
func (m *Membership) makeRoom() error {
	m.cards.set(address.Cards{})
	for _, name := range []string{"tasks", "networks", cardsFile} {
		if err := os.RemoveAll(m.dir(name)); err != nil {
			return err
		}
	}
	return m.replicas.KeepEarlier(m.replicas.Path())
}
