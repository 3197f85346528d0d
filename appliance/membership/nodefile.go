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
func (m *Membership) Fresh() bool {
	st := m.cfg.Keys.State()
	return st.ClusterID == "" && !st.Left
}

// CheckFile returns why a fresh node could not found a swarm with this section of a node file, or
// why the other nodes would lose a member.
func (m *Membership) CheckFile(ctx context.Context, file config.Swarm) error {
	other := &Membership{cfg: Config{File: file, Links: m.cfg.Links, Keys: m.cfg.Keys, Logger: m.cfg.Logger}}
	other.cards.set(m.chooser().Cards)
	if file.Init == nil || !m.Fresh() {
		if m.OwnAddress(ctx) != nil {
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
func (m *Membership) OwnAddress(ctx context.Context) error {
	st := m.cfg.Keys.State()
	if st.ClusterID == "" {
		return nil
	}
	at, err := m.chooser().Current(ctx, st)
	links, _ := m.cfg.Links() // then the call above has failed
	if err == nil && !hasAddress(links, at.Advertise.Addr()) {
		err = fmt.Errorf("other nodes would look for this one at %s, which the machine does not have; want one of its addresses or cards as swarm.advertise, "+
			"or, for an address that is translated on its way, skep swarm readdress", at.Advertise.Addr())
	}
	return err
}

// callOfFile returns the node file's init or join, or nil. A file that cannot be followed does not end
// the node: its API is the way to correct it.
func (m *Membership) callOfFile(ctx context.Context) *call {
	c, err := m.initialCall()
	if err == nil {
		m.refused.Store(nil)
		return c
	}
	why := "the node file's swarm.init is not carried out: " + err.Error() + "; set swarm.advertise with skep node-file edit"
	if before := m.refused.Swap(&why); before == nil || *before != why {
		m.cfg.Logger.ErrorContext(ctx, "could not found the swarm of the node file", "err", err)
	}
	return nil
}

// initialCall returns the node file's init or join. It is nil if the node has state, which
// takes precedence.
func (m *Membership) initialCall() (*call, error) {
	if !m.Fresh() {
		return nil, nil
	}
	c := &call{reply: make(chan error, 1)}
	switch {
	case m.cfg.File.Init != nil:
		req := initRequest(m.cfg.File)
		if _, err := m.chooser().Choose(addressesOf(req)); err != nil {
			return nil, err
		}
		c.init = &req
	case m.cfg.File.Join != nil:
		j, err := m.joiningOfFile()
		if err != nil {
			return nil, err
		}
		c.join = j
	default:
		return nil, nil
	}
	return c, nil
}
