package process

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"skep/net/proxy"
)

// maxRetired is the most proxies that finish their requests at a time.
const maxRetired = 3

// converge makes the proxies follow the Config. Like all functions of this file, it needs mu. Each step
// is bounded and not cancelled, because a proxy can't be left in the middle of one.
func (s *Supervisor) converge(ctx context.Context) (err error) {
	ctx = context.WithoutCancel(ctx)
	if !s.adopted {
		s.adopt(ctx)
	}
	s.bind()
	if !s.config.HTTP && len(s.sockets) == 0 {
		s.endAll()
		s.health = health{ports: s.health.ports}
	} else if err = s.serve(ctx); err != nil {
		err = fmt.Errorf("run the proxy: %w", err)
	}
	s.health.failure = errors.Unwrap(err)
	s.report(ctx)
	return err
}

// report publishes the faults, and logs the new ones.
func (s *Supervisor) report(ctx context.Context) {
	before, now := s.Faults(), s.health.faults(&s.config, time.Now())
	for _, f := range now {
		if !slices.Contains(before, f) {
			s.cfg.Logger.WarnContext(ctx, "the proxy has a fault", "fault", f.String())
		}
	}
	s.faults.Store(&now)
	s.triedHTTP.Store(s.config.HTTP)
}

// adopt takes over the proxies of earlier processes, and their sockets.
func (s *Supervisor) adopt(ctx context.Context) {
	s.adopted = true
	for _, in := range slices.Backward(s.earlier()) {
		hello, err := in.call(ctx, &message{Kind: kindHello}, setTimeout)
		if err == nil {
			in.identity = hello.Identity
			in.older = !hello.Options
			err = in.fetch(ctx, s.sockets)
		}
		switch {
		case err != nil:
			s.cfg.Logger.WarnContext(ctx, "stopped an older proxy process", "err", err)
			in.kill()
		case hello.Retiring || s.current.Load() != nil: // the node ended between a start and a retirement
			s.retire(ctx, in, shortLinger)
		default:
			s.current.Store(in)
			for p := range s.sockets {
				in.ports[p] = true
			}
		}
	}
}

// bind opens the sockets that the Config needs, and closes the others.
func (s *Supervisor) bind() {
	ports := s.config.Ports()
	s.sockets.keep(ports)
	s.health.ports = nil
	for p, service := range ports {
		if _, ok := s.sockets[p]; ok {
			continue
		}
		if fd, err := open(p); err == nil {
			s.sockets[p] = fd
			s.version++
		} else if !errors.Is(err, errNoIPv6) {
			s.health.ports = append(s.health.ports, Fault{Kind: FaultPort, Port: p, Service: service, Cause: err.Error()})
		}
	}
}

func (s *Supervisor) serve(ctx context.Context) (err error) {
	id := s.identityFor(s.config.Namespace)
	defer s.updateRetired(ctx, id)
	in := s.current.Load()
	if in == nil || in.identity != id {
		if err = s.replace(ctx, id); err == nil || in == nil {
			return err
		}
	}
	// An outdated proxy goes on if its successor does not start.
	updateErr := s.update(ctx, in, setTimeout)
	if !errors.Is(updateErr, errEnded) && !errors.Is(updateErr, errHangs) {
		return errors.Join(err, updateErr)
	}
	s.bury(ctx, updateErr)
	return s.replace(ctx, id)
}

func (s *Supervisor) update(ctx context.Context, in *instance, timeout time.Duration) error {
	if in.ended() {
		return errEnded
	}
	if in.version == s.version {
		return nil
	}
	reply, err := in.follow(ctx, s.config, s.sockets, timeout)
	if err == nil {
		in.version, s.health.broken = s.version, reply.Broken
	}
	return err
}

// replace starts a proxy, and retires the current one when the new one serves.
func (s *Supervisor) replace(ctx context.Context, id identity) error {
	in, err := s.start(id)
	if err != nil {
		return err
	}
	if err = s.update(ctx, in, longTimeout); err != nil {
		return fmt.Errorf("%w: %s", err, in.kill())
	}
	s.cfg.Logger.InfoContext(ctx, "started the proxy")
	switch old := s.current.Swap(in); {
	case old == nil:
	case old.Namespace == id.Namespace:
		// It goes on following the Config, so its idle connections may end as they would have anyway.
		s.retire(ctx, old, proxy.DefaultLimits().Idle+shortLinger)
	default:
		s.retire(ctx, old, shortLinger)
	}
	return nil
}

func (s *Supervisor) retire(ctx context.Context, in *instance, linger time.Duration) {
	if _, err := in.call(ctx, &message{Kind: kindRetire, Linger: linger}, setTimeout); err != nil {
		in.kill()
		return
	}
	if s.retired = append(s.retired, in); len(s.retired) > maxRetired {
		s.retired[0].kill()
		s.retired = s.retired[1:]
	}
}

// updateRetired sends the Config to the retired proxies that can reach its backends, and forgets those
// that have ended.
func (s *Supervisor) updateRetired(ctx context.Context, id identity) {
	s.retired = slices.DeleteFunc(s.retired, func(in *instance) bool {
		var err error
		if in.version != s.version && in.Namespace == id.Namespace {
			in.version = s.version
			_, err = in.follow(ctx, s.config, nil, setTimeout)
		}
		if err == nil && !in.ended() {
			return false
		}
		in.kill()
		return true
	})
}

// bury removes the current proxy, which has ended or hangs. New connections wait for the next one.
func (s *Supervisor) bury(ctx context.Context, why error) {
	cause := s.current.Swap(nil).kill()
	if errors.Is(why, errHangs) {
		cause = why.Error()
	}
	s.cfg.Logger.WarnContext(ctx, "lost the connection to the proxy process", "cause", cause)
	s.health.crashed(time.Now(), cause)
}

func (s *Supervisor) endAll() {
	s.sockets.keep(nil)
	for _, in := range s.takeAll() {
		in.kill()
	}
}
