// SPDX-License-Identifier: Apache-2.0

package floating

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"skep/store/pace"
)

// worker carries out the claim to one address.
type worker struct {
	holder   *Holder
	address  netip.Addr
	assigned chan struct{} // size 1: the leader has assigned the address anew
	stop     context.CancelCauseFunc
	running  sync.WaitGroup
}

func (h *Holder) start(ctx context.Context, a netip.Addr) *worker {
	ctx, stop := context.WithCancelCause(ctx)
	w := &worker{holder: h, address: a, assigned: make(chan struct{}, 1), stop: stop}
	w.running.Go(func() { w.run(ctx) })
	return w
}

// run begins anew after an error, because the card may have been replaced.
func (w *worker) run(ctx context.Context) {
	defer w.holder.setTrouble(w.address, "")
	for ctx.Err() == nil {
		if err := w.attempt(ctx); err != nil {
			w.report(ctx, "this node cannot hold the floating IP: "+err.Error())
			_ = pace.Pause(ctx, time.Second) // the loop checks ctx
		}
	}
}

func (w *worker) report(ctx context.Context, trouble string) {
	if w.holder.setTrouble(w.address, trouble) {
		w.holder.cfg.Logger.WarnContext(ctx, "a floating IP is not working", "address", w.address, "reason", trouble)
	}
}

func (w *worker) attempt(ctx context.Context) error {
	cards, err := w.holder.cfg.Cards()
	if err != nil {
		return err
	}
	s, err := openSegment(cards, w.address)
	if err != nil {
		return err
	}
	defer s.close()
	var c claim
	if slices.Contains(s.card.Floating, w.address) {
		c = adopted()
	}
	if err = w.follow(ctx, s, &c); err == nil && errors.Is(context.Cause(ctx), errUnassigned) {
		_ = w.do(ctx, s, actions{remove: true, probe: true}) // without the probe, clients follow a little later
	}
	return err
}

// follow returns nil when ctx ends.
func (w *worker) follow(ctx context.Context, s *segment, c *claim) (err error) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for err == nil {
		if err = w.tick(ctx, s, c); err != nil {
			break
		}
		select {
		case <-ctx.Done():
			return nil
		case err = <-s.failed:
		case <-tick.C:
		case <-w.assigned:
			c.assign(time.Now())
		case m := <-s.heard:
			err = w.do(ctx, s, c.hear(time.Now(), w.holder.cfg.HasSession(), m))
		}
	}
	return err
}

func (w *worker) tick(ctx context.Context, s *segment, c *claim) error {
	now := time.Now()
	a := c.tick(now, w.holder.cfg.HasSession())
	if err := w.do(ctx, s, a); err != nil {
		return err
	}
	if a.announce && c.announcements == 1 {
		w.holder.cfg.Logger.InfoContext(ctx, "acquired a floating IP", "address", w.address, "card", s.card.Name)
	}
	trouble := ""
	if rival := c.conflict(now); rival != nil {
		trouble = fmt.Sprintf("another machine is also using this IP address: its MAC address is %s", rival)
	}
	w.report(ctx, trouble)
	return nil
}

func (w *worker) do(ctx context.Context, s *segment, a actions) (err error) {
	if a.remove {
		s.card.remove(w.address)
		w.holder.cfg.Logger.InfoContext(ctx, "released a floating IP", "address", w.address, "card", s.card.Name)
	}
	if a.renew {
		err = s.card.add(w.address)
	}
	if a.announce && err == nil {
		err = s.announce()
	}
	if a.probe && err == nil {
		err = s.probe()
	}
	return err
}
