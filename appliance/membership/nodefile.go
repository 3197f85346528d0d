package membership

import (
	"context"
	"fmt"
	"time"

	"skep/admin/config"
)

// fileRetry is the pause before the node file's init is tried again: a card may get its address late.
const fileRetry = 2 * time.Second

// Fresh reports whether the node has never been in a swarm, so that the node file's init and join count.
func (e *entrance) Fresh() bool {
	st := e.cfg.Keys.State()
	return st.ClusterID == "" && !st.Left
}

// CheckFile returns why a fresh node could not found a swarm with this section of a node file, or
// why the other nodes would lose a member.
func (e *entrance) CheckFile(ctx context.Context, file config.Swarm) error {
	other := &addressing{file: file, links: e.cfg.Links, keys: e.cfg.Keys, logger: e.cfg.Logger}
	other.cards.set(e.addressing.chooser().Cards)
	if file.Init == nil || !e.Fresh() {
		if e.addressing.OwnAddress(ctx) != nil {
			return nil //nolint:nilerr // its address is translated, or this file is to mend it
		}
		return other.OwnAddress(ctx)
	}
	if _, err := other.chooser().Choose(addressesOf(initRequest(file))); err != nil {
		return fmt.Errorf("%w; set swarm.advertise", err)
	}
	return nil
}

// OwnAddress returns an error if a member of a swarm advertises an address that its machine lacks.
func (ad *addressing) OwnAddress(ctx context.Context) error {
	st := ad.keys.State()
	if st.ClusterID == "" {
		return nil
	}
	at, err := ad.chooser().Current(ctx, st)
	links, _ := ad.links() // then the call above has failed
	if err == nil && !hasAddress(links, at.Advertise.Addr()) {
		err = fmt.Errorf("this node would advertise %s, but the machine does not have that address; set swarm.advertise to one of its addresses or network interfaces, "+
			"or, for an address behind NAT, use 'skep swarm readdress'", at.Advertise.Addr())
	}
	return err
}

// callOfFile returns the node file's init or join, or nil. A file that cannot be followed does not end
// the node: its API is the way to correct it.
func (e *entrance) callOfFile(ctx context.Context) *call {
	c, err := e.initialCall()
	if err == nil {
		e.refused.Store(nil)
		return c
	}
	why := "cannot apply swarm.init from the node file: " + err.Error() + "; set swarm.advertise with 'skep node-file edit'"
	if before := e.refused.Swap(&why); before == nil || *before != why {
		e.cfg.Logger.ErrorContext(ctx, "could not create the swarm that the node file configures", "err", err)
	}
	return nil
}

// initialCall returns the node file's init or join. It is nil if the node has state, which
// takes precedence.
func (e *entrance) initialCall() (*call, error) {
	if !e.Fresh() {
		return nil, nil
	}
	c := &call{reply: make(chan error, 1)}
	switch {
	case e.cfg.File.Init != nil:
		req := initRequest(e.cfg.File)
		if _, err := e.addressing.chooser().Choose(addressesOf(req)); err != nil {
			return nil, err
		}
		c.init = &req
	case e.cfg.File.Join != nil:
		j, err := e.joiningOfFile()
		if err != nil {
			return nil, err
		}
		c.join = j
	default:
		return nil, nil
	}
	return c, nil
}
