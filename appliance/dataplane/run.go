package dataplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/appliance/wire"
	"skep/net/attach"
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

// applier makes the plans, and keeps the subsystems in line with them.
type applier struct {
	cfg     *Config
	reg     *registry
	flushed chan struct{} // size 1: makes Run repair the mesh
	// repaired counts the repairs of all subsystems but net/overlay, which counts its
	// own.
	repaired atomic.Uint64
	// hadNetworks is set once a plan had a network. Until then the port of the data path is not ours.
	hadNetworks atomic.Bool
	// encrypting is set if the kernel may encrypt. It is owned by Run.
	encrypting bool
	// guarded is what Guard has last applied, or nil. It is owned by Run.
	guarded *attach.Overlays
}

// Flushed tells that another program may have removed the routing mesh's table, or its port on the bridge.
func (ap *applier) Flushed() { pace.Signal(ap.flushed) }

// Run applies the managers' view until ctx ends. It logs errors and tries again.
func (ap *applier) Run(ctx context.Context) error {
	check := time.NewTicker(checkInterval)
	defer check.Stop()
	retry := time.NewTimer(storedViewTimeout) // a first view that was held back
	defer retry.Stop()
	ap.reopenLocalDNS(ctx)
	ap.cfg.Kernel() // before the first plan, and without a lock
	backoff := pace.Backoff{First: retryMin, Max: retryMax}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-check.C:
			ap.repair(ctx)
			continue
		case <-ap.flushed:
			ap.repairPart(ctx, "mesh", ap.cfg.Mesh.Check)
			continue
		case <-ap.reg.wakeup:
		case <-retry.C:
		}
		err := ap.apply(ctx)
		ap.reg.setPlanErr(err)
		if err == nil {
			backoff.Reset()
			continue
		}
		if ctx.Err() != nil {
			return nil
		}
		ap.cfg.Logger.WarnContext(ctx, "could not apply the configuration of networks", "err", err)
		retry.Reset(backoff.Next())
	}
}

// reopenLocalDNS opens the name servers of the containers that an earlier process connected
// to the users' networks of this node. Their names do not depend on the managers' view.
func (ap *applier) reopenLocalDNS(ctx context.Context) {
	containers := ap.reg.snapshot().containers
	containers = slices.DeleteFunc(containers, func(c *attachedContainer) bool { return len(c.endpoint.Overlays) > 0 })
	if err := eachContainer(containers, func(c *attachedContainer) error { return c.openDNS(ctx, ap.cfg) }); err != nil {
		ap.cfg.Logger.WarnContext(ctx, "could not open name servers", "err", err)
	}
}

// apply makes a plan, applies it and acknowledges it.
//
// Frames reach a new endpoint before a balancer or a name leads to it, and a removed
// endpoint is in no balancer and has no name before frames stop reaching it.
// Containers that connect at the same time follow the same plan, see [Plane.Connect].
func (ap *applier) apply(ctx context.Context) error {
	defer ap.reg.endRound(ap.reg.beginRound())
	in, last, ok := ap.reg.input()
	if !ok {
		if in.view != nil { // the kernel drops an address that is not renewed
			ap.setAddresses(&in)
		}
		return nil
	}
	errs := []error{ap.setTunnel(ctx, &in), ap.setIPsec(ctx, &in, last)}
	next := plan(last, in)
	if len(next.networks) > 0 {
		ap.hadNetworks.Store(true)
	}
	list, more := transition(last, next)
	errs = append(errs, ap.setGuard(ctx, &in, list), ap.cfg.Overlay.Set(ctx, list))
	containers := ap.reg.setPlan(next)
	errs = append(errs, eachContainer(containers, func(c *attachedContainer) error { return c.follow(ctx, ap.cfg, next) }))
	errs = append(errs, ap.setMesh(ctx, next), ap.setEdge(ctx, next))
	ap.cfg.DNS.Set(next.names())
	errs = append(errs, eachContainer(containers, func(c *attachedContainer) error { return c.openDNS(ctx, ap.cfg) }))
	if more {
		errs = append(errs, ap.cfg.Overlay.Set(ctx, next.overlays()), ap.setGuard(ctx, &in, next.overlays()))
	}
	errs = append(errs, ap.clearIPsec(ctx, next))
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if in.view != nil {
		ap.cfg.Acked(wire.NetworksApplied{
			Networks: in.view.Version, IPsecKeys: next.ipsecVersion(), Leaving: slices.Sorted(maps.Keys(in.leaving)),
		})
	}
	return nil
}

// setMesh gives the routing mesh its configuration.
func (ap *applier) setMesh(ctx context.Context, d *desired) error {
	if d.mesh == nil {
		return ap.cfg.Mesh.Set(ctx, ingress.State{})
	}
	s := *d.mesh
	path, ok := ap.cfg.Overlay.Namespace(d.meshID)
	if !ok {
		return errors.New("publish ports: the ingress network was not created")
	}
	s.Namespace = path
	return ap.cfg.Mesh.Set(ctx, s)
}

// repair repairs what other programs changed. Frames come first, since the other
// subsystems use their devices.
func (ap *applier) repair(ctx context.Context) {
	containers := ap.reg.snapshot().containers
	if _, err := ap.cfg.Overlay.Check(ctx); err != nil && ctx.Err() == nil { // it logs and counts its repairs
		ap.cfg.Logger.WarnContext(ctx, "could not repair the network configuration", "what", "frames", "err", err)
	}
	ap.repairPart(ctx, "mesh", ap.cfg.Mesh.Check)
	ap.repairPart(ctx, "names", ap.cfg.DNS.Check)
	if ap.cfg.Kernel().ESP != nil && ap.encrypting {
		ap.repairPart(ctx, "encryption", ap.cfg.Kernel().ESP.Check)
	}
	_ = each(containers, func(c *attachedContainer) error {
		ap.repairPart(ctx, "services of "+short(c.endpoint.ID), c.check)
		return nil
	})
}

func (ap *applier) repairPart(ctx context.Context, what string, check func(context.Context) (int, error)) {
	n, err := check(ctx)
	if ctx.Err() != nil {
		return
	}
	if n > 0 {
		ap.repaired.Add(uint64(n))
		ap.cfg.Logger.WarnContext(ctx, "repaired network configuration that another program had changed", "what", what, "differences", n)
	}
	if err != nil {
		ap.cfg.Logger.WarnContext(ctx, "could not repair the network configuration", "what", what, "err", err)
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
