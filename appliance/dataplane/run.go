package dataplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/appliance/wire"
	"skep/net/ingress"
	"skep/store/pace"
)

const (
	// checkInterval is how often the kernel is compared with the plan.
	checkInterval = time.Minute
	// A plan that failed is tried again after retryMin, then after twice the time, up
	// to retryMax.
	retryMin = time.Second
	retryMax = 30 * time.Second
	// maxParallel limits how many containers are worked on at a time.
	maxParallel = 8
)

// Run applies the managers' view until ctx ends. It logs errors and tries again.
func (p *Plane) Run(ctx context.Context) error {
	check := time.NewTicker(checkInterval)
	defer check.Stop()
	retry := time.NewTimer(storedViewTimeout) // a first view that was held back
	defer retry.Stop()
	p.reopenLocalDNS(ctx)
	p.cfg.Kernel() // before the first plan, and without a lock
	backoff := pace.Backoff{First: retryMin, Max: retryMax}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-check.C:
			p.repair(ctx)
			continue
		case <-p.flushed:
			p.repairPart(ctx, "mesh", p.cfg.Mesh.Check)
			continue
		case <-p.wakeup:
		case <-retry.C:
		}
		err := p.apply(ctx)
		p.setPlanErr(err)
		if err == nil {
			backoff.Reset()
			continue
		}
		if ctx.Err() != nil {
			return nil
		}
		p.cfg.Logger.WarnContext(ctx, "could not apply the configuration of networks", "err", err)
		retry.Reset(backoff.Next())
	}
}

// reopenLocalDNS opens the name servers of the containers that an earlier process connected
// to the users' networks of this node. Their names do not depend on the managers' view.
func (p *Plane) reopenLocalDNS(ctx context.Context) {
	p.mu.Lock()
	containers := slices.Collect(maps.Values(p.containers))
	p.mu.Unlock()
	containers = slices.DeleteFunc(containers, func(c *attachedContainer) bool { return len(c.endpoint.Overlays) > 0 })
	if err := eachContainer(containers, func(c *attachedContainer) error { return c.openDNS(ctx, p) }); err != nil {
		p.cfg.Logger.WarnContext(ctx, "could not open name servers", "err", err)
	}
}

// apply makes a plan, applies it and acknowledges it.
//
// Frames reach a new endpoint before a balancer or a name leads to it, and a removed
// endpoint is in no balancer and has no name before frames stop reaching it.
// Containers that connect at the same time follow the same plan, see [Plane.Connect].
func (p *Plane) apply(ctx context.Context) error {
	defer p.endRound(p.beginRound())
	in, last, ok := p.input()
	if !ok {
		if in.view != nil { // the kernel drops an address that is not renewed
			p.setAddresses(&in)
		}
		return nil
	}
	errs := []error{p.setTunnel(ctx, &in), p.setIPsec(ctx, &in, last)}
	next := plan(last, in)
	if len(next.networks) > 0 {
		p.hadNetworks.Store(true)
	}
	list, more := transition(last, next)
	errs = append(errs, p.setGuard(ctx, &in, list), p.cfg.Overlay.Set(ctx, list))
	containers := p.setPlan(next)
	errs = append(errs, eachContainer(containers, func(c *attachedContainer) error { return c.follow(ctx, p, next) }))
	errs = append(errs, p.setMesh(ctx, next), p.setEdge(ctx, next))
	p.cfg.DNS.Set(next.names())
	errs = append(errs, eachContainer(containers, func(c *attachedContainer) error { return c.openDNS(ctx, p) }))
	if more {
		errs = append(errs, p.cfg.Overlay.Set(ctx, next.overlays()), p.setGuard(ctx, &in, next.overlays()))
	}
	errs = append(errs, p.clearIPsec(ctx, next))
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if in.view != nil {
		p.cfg.Acked(wire.NetworksApplied{
			Networks: in.view.Version, IPsecKeys: next.ipsecVersion(), Leaving: slices.Sorted(maps.Keys(in.leaving)),
		})
	}
	return nil
}

// setMesh gives the routing mesh its configuration.
func (p *Plane) setMesh(ctx context.Context, d *desired) error {
	if d.mesh == nil {
		return p.cfg.Mesh.Set(ctx, ingress.State{})
	}
	s := *d.mesh
	path, ok := p.cfg.Overlay.Namespace(d.meshID)
	if !ok {
		return errors.New("publish ports: the mesh's network was not made")
	}
	s.Namespace = path
	return p.cfg.Mesh.Set(ctx, s)
}

// repair repairs what other programs changed. Frames come first, since the other
// subsystems use their devices.
func (p *Plane) repair(ctx context.Context) {
	p.mu.Lock()
	containers := slices.Collect(maps.Values(p.containers))
	p.mu.Unlock()
	if _, err := p.cfg.Overlay.Check(ctx); err != nil && ctx.Err() == nil { // it logs and counts its repairs
		p.cfg.Logger.WarnContext(ctx, "did not repair", "what", "frames", "err", err)
	}
	p.repairPart(ctx, "mesh", p.cfg.Mesh.Check)
	p.repairPart(ctx, "names", p.cfg.DNS.Check)
	if p.cfg.Kernel().ESP != nil && p.encrypting {
		p.repairPart(ctx, "encryption", p.cfg.Kernel().ESP.Check)
	}
	_ = each(containers, func(c *attachedContainer) error {
		p.repairPart(ctx, "services of "+short(c.endpoint.ID), c.check)
		return nil
	})
}

func (p *Plane) repairPart(ctx context.Context, what string, check func(context.Context) (int, error)) {
	n, err := check(ctx)
	if ctx.Err() != nil {
		return
	}
	if n > 0 {
		p.repaired.Add(uint64(n))
		p.cfg.Logger.WarnContext(ctx, "repaired changes of other programs", "what", what, "differences", n)
	}
	if err != nil {
		p.cfg.Logger.WarnContext(ctx, "did not repair", "what", what, "err", err)
	}
}

// each calls f for all of list and joins the errors.
func each[T any](list []T, f func(T) error) error {
	errs := make([]error, len(list))
	var g errgroup.Group
	g.SetLimit(maxParallel)
	for i, v := range list {
		g.Go(func() error {
			errs[i] = f(v)
			return nil // the others are tried all the same
		})
	}
	_ = g.Wait()
	return errors.Join(errs...)
}

// eachContainer calls f for all containers. Errors name the container.
func eachContainer(containers []*attachedContainer, f func(*attachedContainer) error) error {
	return each(containers, func(c *attachedContainer) error {
		if err := f(c); err != nil {
			return fmt.Errorf("container %s: %w", short(c.endpoint.ID), err)
		}
		return nil
	})
}

func short(id string) string { return id[:min(12, len(id))] }
