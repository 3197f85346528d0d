package membership

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
	"skep/appliance/membership/address"
	"skep/appliance/membership/managerrole"
	"skep/pki/identity"
)

// entrance writes the node into a swarm that it founds, joins or restores, and takes that off the disk again.
type entrance struct {
	cfg        Config
	addressing *addressing
	replicas   *managerrole.RaftDir
	describe   func(swarm.TLSInfo) swarm.NodeDescription // set by Run
	// joinedAt has the addresses of the last request to join. Run owns it.
	joinedAt []string
	// trying is the joining in progress, nil if there is none.
	trying atomic.Pointer[attempt]
	// unfinished is the latest join, until a cluster session ends in which the swarm accepted the node.
	unfinished atomic.Pointer[joining]
	// refused is why the node file's init cannot be carried out, while that is so.
	refused atomic.Pointer[string]
}

// enter founds, restores or joins the swarm and writes the node's identity to the disk.
func (e *entrance) enter(ctx context.Context, c *call) error {
	e.unfinished.Store(c.join)
	if issues := c.init != nil || c.restore != nil; issues && e.cfg.AwaitClock != nil {
		e.cfg.AwaitClock(ctx)
	}
	if c.init != nil {
		err := e.found(*c.init)
		if err == nil && e.cfg.Founded != nil {
			e.cfg.Founded(ctx)
		}
		return err
	}
	if c.restore != nil {
		return e.restore(ctx, c.restore)
	}
	return e.join(ctx, c.join)
}

// found makes the node the first of a new swarm. After its last write the node is a
// member, also if the process ends.
func (e *entrance) found(req swarm.InitRequest) error {
	if req.ListenAddr == "" {
		return address.Invalid(`invalid ListenAddr "": invalid empty address; the usual one is %s`, address.UsualListen)
	}
	addr, err := e.addressing.chooser().Choose(addressesOf(req))
	if err != nil {
		return err
	}
	id, err := managerrole.NewSwarm(req, e.describe(swarm.TLSInfo{}), addr, e.cfg.File.DataPath.WireGuard, time.Now())
	if err != nil {
		return err
	}
	if err := e.makeRoom(); err != nil {
		return err
	}
	id.ListenAs, id.AdvertiseAs, id.DataPathAs = req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr
	return e.become(id)
}

// addressesOf returns the addresses of a request to found a swarm.
func addressesOf(req swarm.InitRequest) address.Requested {
	return address.Requested{Listen: req.ListenAddr, Advertise: req.AdvertiseAddr, DataPath: req.DataPathAddr}
}

// become makes id the node's identity.
func (e *entrance) become(id identity.State) error {
	return e.cfg.Keys.Update(func(s *identity.State) error {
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
func (e *entrance) makeRoom() error {
	e.addressing.cards.set(address.Cards{})
	for _, name := range []string{"tasks", "networks", "networks-7", cardsFile} {
		if err := os.RemoveAll(e.cfg.path(name)); err != nil {
			return err
		}
	}
	return e.replicas.KeepEarlier(e.replicas.Path())
}
