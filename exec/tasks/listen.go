package tasks

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/exec/taskerr"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/object/ready"
)

// The interval of looks at a starting container grows from listenFirst to listenLast. That of
// requests is checkInterval, and that for a running one grows from watchFirst to watchLast.
const (
	listenFirst   = 10 * time.Millisecond
	listenLast    = 250 * time.Millisecond
	checkInterval = 500 * time.Millisecond
	watchFirst    = time.Second
	watchLast     = 30 * time.Second
)

// listenTimeout is how long a task waits for the ports that it need not serve: an update must not
// hang because one is opened late, or never. From then on its status says what it still lacks.
const listenTimeout = 10 * time.Second

// nameAfter is how long a task waits for its ports before it says so. The leader may then give it the
// name of its service. Most programs listen sooner, and cost the swarm no further status.
const nameAfter = 500 * time.Millisecond

// hearing is what a controller knows of its container's ports and health.
type hearing struct {
	// began is when it first waited for them, and watched when it first looked at the running container.
	began, watched time.Time
	// saidNotYet is set once the status says that it waits for its ports.
	saidNotYet bool
	// led are the sockets that the mesh was led to, in the namespace of the process pid.
	led []ServedPort
	pid int
	// lacks is the error that the status of the starting task was last given.
	lacks string
	// hasConnected is set once the starting container has been seen with a connection.
	hasConnected bool
	// healthSince is when it first waited for the health check, and migratedAt when [Controller.isExcused] last saw
	// what may be a migration.
	healthSince, migratedAt time.Time
	// clientPorts has the client's port of each connection that [hearing.lacksAccept] has made, by the container's port.
	clientPorts map[uint16]uint16
	// serving is what the task's status says of its ports.
	serving object.Serving
	// served is what it says beyond that, for the task's successor.
	served object.Served
	// probe has the requests by which the node learns whether the task responds on its routes.
	probe prober
	// health is what the status of the running task says of its health, and trouble its error for that.
	health  object.Reason
	trouble string
}

// hearingOf returns what a task's status has recorded.
func hearingOf(t *object.Task) (h hearing) {
	if serving := object.ServingOf(t.Status); serving.LacksPorts() {
		h.serving = serving
	}
	h.served = t.Served
	h.probe.response = h.served.Response
	if reason := object.ReasonOf(t.Status); reason.LacksHealth() {
		h.health = reason
		h.trouble = t.Status.Err
	}
	return h
}

// news returns the error by which a running task gets what was heard into its status.
func (h *hearing) news() error {
	return &ready.RunningError{Message: h.serving.Message(), Served: h.reported(), Trouble: h.trouble}
}

// reported returns what the task's report says that it serves. The successor of a task that lacks ports is held to less
// anyway, so only a bad response is worth reporting then.
func (h *hearing) reported() object.Served {
	lacksOnlyPorts := h.serving == object.ServesSomePorts && h.served.Response <= object.RespondsWell
	if h.serving == object.ServesNoPorts || lacksOnlyPorts {
		return object.Served{}
	}
	return h.served
}

// awaitServing returns when the container meets its demands, or has ended. Its error is temporary,
// or a *ready.StartingError, if it only has news of what the container lacks.
func (c *Controller) awaitServing(ctx context.Context, config *container.Config) error {
	d := c.demands(config)
	if len(d.ports)+len(d.before) == 0 || d.healthy && len(d.needs)+len(d.checks) == 0 {
		c.heard.probe.runsSince = time.Now()
		return nil
	}
	if c.heard.began.IsZero() {
		c.heard.began = time.Now()
	}
	for wait := listenFirst; ; wait = min(wait*3/2, listenLast) {
		pid, open, err := c.sockets(ctx)
		if err != nil {
			return err
		}
		box := ServingContainer{PID: pid, Within: c.x.Within}
		left := listenTimeout - time.Since(c.heard.began)
		isLate := left <= 0
		response := c.heard.probe.next(ctx, box, &d, open)
		if isLate || d.healthy || c.servesAll(&d, open, response) {
			lacks := cmp.Or(d.unmet(ctx, box, open), d.lacksExposed(open, isLate), d.lacksResponse(response))
			if lacks == "" {
				lacks = c.heard.lacksAccept(ctx, box, &d, open)
			}
			if lacks != "" && isLate {
				// A migration may connect once for each of its steps, so one connection counts from then on.
				c.heard.hasConnected = c.heard.hasConnected || hasConnection(pid)
				if d.mayMigrate(open.accepting(pid), c.heard.hasConnected) {
					lacks += object.MayMigrate
				}
			}
			switch {
			case lacks == "":
				c.heard.probe.runsSince = time.Now()
				return c.announce(&d, open, response)
			case isLate && lacks != c.heard.lacks && !c.heard.probe.hasJustBegun():
				c.heard.lacks = lacks
				return errkind.Errorf(taskerr.ErrTemporary, "%s%s", object.NotServing, lacks)
			case len(d.checks) > 0:
				wait = checkInterval
			}
		}
		if d.named && !c.heard.saidNotYet && time.Since(c.heard.began) >= nameAfter {
			c.heard.saidNotYet = true
			return &ready.StartingError{Message: object.ServesNotYet.Message()}
		}
		if !isLate {
			wait = min(wait, left)
		}
		if err = c.heard.probe.pause(ctx, wait); err != nil {
			return err
		}
	}
}

// demands returns those on the task's container, whose configuration may be nil.
func (c *Controller) demands(config *container.Config) demands {
	config = cmp.Or(config, &container.Config{})
	return demandsOf(c.a, hasHealthcheck(config.Healthcheck), config.ExposedPorts)
}

// servesAll reports whether a starting task also serves what it need not, so that there is nothing to wait for.
func (c *Controller) servesAll(d *demands, open Sockets, response object.Response) bool {
	// The old task may have listened on a port that nothing declares, or that the new one has moved.
	awaitsAnyPort := len(d.ports) == 0 && len(open.Listening()) == 0
	oldWasSilent := c.a.Task.Await != nil && !d.mustRespond()
	awaitsResponse := response == object.RespondsNot && !oldWasSilent || response == object.RespondsUnavailable
	return d.serving(open) == object.ServesAsAsked && !awaitsAnyPort && !awaitsResponse
}

// sockets returns those of the container, or how it has ended.
func (c *Controller) sockets(ctx context.Context) (pid int, open Sockets, err error) {
	in, err := c.inspect(ctx)
	if err != nil {
		return 0, nil, err
	}
	if in.State == nil || !in.State.Running {
		return 0, nil, finished(c.exitOf(ctx, in.State))
	}
	if open, err = ReadSockets(in.State.Pid); err != nil {
		return 0, nil, fmt.Errorf("read sockets: %w", err)
	}
	if c.heard.pid != in.State.Pid {
		c.heard.pid = in.State.Pid
		c.heard.led = nil
	}
	if open, err = c.leadMesh(ctx, in.State.Pid, open); err != nil {
		// The status says which port is not served, and the next look tries again.
		c.logger.DebugContext(ctx, "could not forward routing mesh traffic to a listening socket", "err", err)
	}
	return in.State.Pid, open, nil
}

// finished returns the error for a container that has ended before it counted as running. Without
// one the task would be running for an instant, and an update would go on to the next.
func finished(exit error) error {
	if exit == nil {
		return taskerr.ErrFinished
	}
	return exit
}

// unmet returns what a container does in place of meeting its demands, or nothing.
func (d *demands) unmet(ctx context.Context, box ServingContainer, open Sockets) string {
	for _, oneOf := range d.needs {
		if !slices.ContainsFunc(oneOf, open.Serve) {
			return open.Instead(oneOf[0])
		}
	}
	for _, check := range d.checks {
		if p := (ServedPort{Number: check.Port, Address: d.address}); !open.Serve(p) {
			return open.Instead(p)
		}
		if instead := box.Ask(ctx, d.address, ServingCheck(check)); instead != "" {
			return instead
		}
	}
	// The tables do not show a socket that is for IPv6 alone, or a firewall in the container.
	for _, p := range d.routed {
		if !open.Serve(p) {
			continue
		}
		if instead := box.Connect(ctx, netip.AddrPortFrom(p.Address, p.Number)); instead != "" {
			return instead
		}
	}
	return ""
}

// announce returns the error by which a running task gets another message, or nil if it has that.
func (c *Controller) announce(d *demands, open Sockets, response object.Response) error {
	servingBefore, servedBefore := c.heard.serving, c.heard.reported()
	c.heard.serving = d.serving(open)
	listening := open.Listening()
	c.heard.served = object.Served{Ports: listening, IsClosed: d.exposesAny && len(listening) == 0, Response: response}
	if c.heard.serving == servingBefore && c.heard.reported().Equal(servedBefore) {
		return nil
	}
	return c.heard.news()
}

// watchPorts looks at a running container, so that the leader knows what to ask of its successor. It returns when to
// look again, or nil for never. A program has opened its ports within [ready.DefaultLimit], so after that only a missing
// published port is worth further looks.
func (c *Controller) watchPorts(ctx context.Context, config *container.Config) (again <-chan time.Time, news error) {
	if networkMode(c.a) != network.NetworkBridge || c.a.Task.JobIteration != nil {
		return nil, nil
	}
	pid, open, err := c.sockets(ctx)
	if err != nil {
		return nil, nil //nolint:nilerr // it has ended, and the caller hears how
	}
	if c.heard.watched.IsZero() {
		c.heard.watched = time.Now()
	}
	age := time.Since(c.heard.watched)
	isYoung := age < ready.DefaultLimit
	d := c.demands(config)
	response := c.heard.served.Response
	if len(d.checks)+len(d.laterProbes) > 0 { // it has passed its checks, and these now show whether it keeps working
		d.probes = slices.Concat(d.probes, d.checks, d.laterProbes)
		c.heard.probe.response = cmp.Or(c.heard.probe.response, object.RespondsWell)
	}
	// An error must not stay in the status after its cause, such as a missing migration, is gone.
	mayRecover := response.IsError() || c.heard.probe.hasServed && response == object.RespondsNot
	if isYoung || mayRecover {
		response = c.heard.probe.next(ctx, ServingContainer{PID: pid, Within: c.x.Within}, &d, open)
	}
	// A health check decides whether a slow response or a maintenance page is a fault. But many pass while every page fails.
	if d.healthy && (response == object.RespondsNot || response == object.RespondsUnavailable) {
		response = object.RespondsWell
	}
	if news = c.announce(&d, open, response); news != nil {
		return nil, news
	}
	switch {
	case mayRecover:
		return time.After(min(watchFirst+age/20, errorInterval)), nil
	case c.heard.serving.LacksPorts(), isYoung && response != object.NotAsked && !c.heard.probe.isDone():
		return time.After(min(watchFirst+age/20, watchLast)), nil
	case isYoung:
		return time.After(watchFirst + age/3), nil
	}
	return nil, nil
}
