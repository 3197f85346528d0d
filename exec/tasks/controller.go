package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/containers"
	"skep/exec/images/transfer"
	"skep/exec/taskerr"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// healthPoll is the interval of checks of a container's health status.
const healthPoll = 200 * time.Millisecond

// senderGrace is how long a task waits for its image after the node that was sending it has stopped.
const senderGrace = time.Minute

// errUnhealthy is the cause of a task's end when its health check failed.
var errUnhealthy = errors.New("dockerexec: unhealthy container")

// Containers is what a task needs of the node's containers.
type Containers interface {
	CreateWith(ctx context.Context, name string, req container.CreateRequest, x containers.Extra) (container.CreateResponse, error)
	StartInTurn(ctx context.Context, ref string) error
	Stop(ctx context.Context, ref, signal string, timeout *time.Duration) error
	Remove(ctx context.Context, ref string, force, volumes bool) error
	RemoveKeeping(ctx context.Context, ref string, keep func(target string) bool) error
	Wait(ctx context.Context, ref string, until container.WaitCondition) (func(context.Context) (container.WaitResponse, error), error)
	Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error)
	List(ctx context.Context, all, size bool) ([]container.Summary, error)
	// OfTask returns the ID of a task's container, or "".
	OfTask(task string) string
}

// Images is what a task needs of the node's images.
type Images interface {
	Pull(ctx context.Context, ref, platform string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error
	Complete(ref string) bool
	// FromRegistry reports whether the node has a tag that was pulled or pushed.
	FromRegistry(ref string) bool
}

// Controller drives the container of one task. Its methods are called one at
// a time, but for Shutdown and Remove, which may interrupt the others.
type Controller struct {
	a      *object.Assignment
	name   string
	x      *Executor
	logger *slog.Logger
	heard  hearing // of Start and Wait
	// cutOff is when a pull from another node first broke off.
	cutOff time.Time
	// askedAt is when the task first looked for its anonymous volumes.
	askedAt time.Time
	// isReached is set once [Controller.awaitPath] has succeeded.
	isReached bool
	// prepared has the rest of the update of each folder's volume, from the preparation until the start.
	prepared map[string]func(context.Context) error
}

// inspect describes the task's container. One that a user restarts has not ended, so it waits for that.
func (c *Controller) inspect(ctx context.Context) (container.InspectResponse, error) {
	in, err := c.x.Containers.Inspect(ctx, c.name, false)
	stopped := err == nil && in.State != nil && in.State.Status == container.StateExited
	if !stopped || c.x.InspectAtRest == nil {
		return in, err
	}
	return c.x.InspectAtRest(ctx, c.name)
}

// Prepare pulls the image and creates the container.
func (c *Controller) Prepare(ctx context.Context) error {
	if _, err := c.inspect(ctx); err == nil {
		return nil
	}
	req, err := request(c.a)
	if err == nil && c.x.Confined != nil && c.x.Confined() {
		err = confine(req.HostConfig)
	}
	if err != nil {
		return err
	}
	if err = c.awaitDisks(req.HostConfig.Mounts); err != nil {
		return err
	}
	fs, err := files(c.a)
	if err != nil {
		return err
	}
	doubt, err := c.pull(ctx, req.Image, c.a.Revision.Auth)
	if err != nil {
		return err
	}
	if err = c.pullMounted(ctx); err != nil {
		return err
	}
	markFallback(req.Labels, doubt)
	inherited, err := c.anonymousVolumes(ctx, req.Image, &req.HostConfig.Mounts)
	if err != nil {
		return err
	}
	ports, overlays := endpoints(c.a)
	err = c.create(ctx, req, containers.Extra{
		Files:        fs,
		Ports:        ports,
		Overlays:     overlays,
		StopGrace:    c.grace(),
		PlainVolumes: c.a.Revision.Restricted,
		Volumes:      grants(c.a.Task),
		Spec:         specOf(c.a),
		Inherited:    inherited,
		StandIns:     c.standIns(req.HostConfig.Mounts),
		PostStart:    hooksOf(c.a.Revision, labelspec.PostStart),
		PreStop:      hooksOf(c.a.Revision, labelspec.PreStop),
	})
	if errdefs.IsConflict(err) || errdefs.IsAlreadyExists(err) {
		// The name is taken if an earlier attempt has created the container. Other conflicts, such as a volume's, are failures.
		if _, inspectErr := c.inspect(ctx); inspectErr == nil {
			return nil
		}
	}
	if err == nil {
		c.prepareFolders(ctx)
	}
	return err
}

// pull pulls the image, unless this node has it and it is named by digest. If the pull fails, an
// image that the node has is used. doubt is why the registry may have a newer image.
func (c *Controller) pull(ctx context.Context, ref string, auth *registry.AuthConfig) (doubt string, err error) {
	here := c.x.Images.Complete(ref)
	if here && digested(ref) {
		return "", nil
	}
	err = c.x.Images.Pull(ctx, ref, "", auth, func(m jsonstream.Message) {
		if warning, ok := strings.CutPrefix(m.Status, "Warning: "); ok { // the tag came from another node
			doubt = warning
		}
	})
	if errors.Is(err, transfer.ErrInterrupted) && c.cutOff.IsZero() {
		c.cutOff = time.Now()
	}
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return "", err
	case !here && time.Since(c.cutOff) < senderGrace: // a rejected task would fail its update
		return "", errkind.Errorf(taskerr.ErrTemporary, "waiting for image %s: %v", ref, err)
	case !here:
		return "", explainPull(ref, c.a.Revision.Service.Name, err)
	default:
		c.logger.WarnContext(ctx, "could not pull image, using the local copy", "image", ref, "err", err)
		doubt = fmt.Sprintf("image %s could not be pulled: %v", ref, err)
	}
	if doubt == "" || digested(ref) || !c.x.Images.FromRegistry(ref) {
		return "", nil
	}
	return doubt, nil
}

// Start starts the container, and returns when it has passed its health check, if it has one, and
// serves its ports.
func (c *Controller) Start(ctx context.Context) error {
	defer c.leaveFolders(ctx)
	in, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	if in.State == nil || in.State.Status == container.StateCreated {
		if err := c.awaitClient(ctx); err != nil {
			return err
		}
		if err := c.stopPredecessors(ctx, in); err != nil {
			return c.startFailed(ctx, in, err)
		}
		if err := c.updateFolders(ctx); err != nil {
			return c.startFailed(ctx, in, err)
		}
		if err := c.x.Containers.StartInTurn(ctx, c.name); err != nil {
			return c.startFailed(ctx, in, err)
		}
	}
	if err := c.awaitPath(ctx, in.ID); err != nil {
		return err
	}
	if err := c.postStart(ctx); err != nil {
		return err
	}
	if in.Config != nil && hasHealthcheck(in.Config.Healthcheck) {
		if err := c.awaitHealth(ctx, in.Config); err != nil {
			return err
		}
	}
	return c.awaitServing(ctx, in.Config)
}

// awaitHealth returns nil when the container is healthy, and an error when it has ended or is unhealthy.
// If health is only reported, that error says that the task runs.
func (c *Controller) awaitHealth(ctx context.Context, config *container.Config) error {
	tick := time.NewTicker(healthPoll)
	defer tick.Stop()
	c.heard.healthSince = cmp.Or(c.heard.healthSince, time.Now())
	for {
		state, err := c.health(ctx)
		givenUp := state == container.Unhealthy || time.Since(c.heard.healthSince) > reportGrace
		switch {
		case err != nil:
			return err
		case state == container.Healthy:
			return nil
		case state == exited:
			return taskerr.ErrFinished
		case givenUp && c.isExcused(ctx, config):
			if c.heard.lacks != awaitsMigration {
				c.heard.lacks = awaitsMigration
				return errkind.Errorf(taskerr.ErrTemporary, "%s%s", object.NotServing, awaitsMigration)
			}
		case givenUp && c.onlyReportsHealth():
			return c.reportHealth(ctx, state)
		case state == container.Unhealthy:
			return c.unhealthy(ctx)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

// exited is the state of health of a container that has ended.
const exited container.HealthStatus = "exited"

// health returns the container's state of health, and an *taskerr.ExitError if it failed.
func (c *Controller) health(ctx context.Context) (container.HealthStatus, error) {
	in, err := c.inspect(ctx)
	if err != nil {
		return "", err
	}
	if in.State == nil {
		return container.NoHealthcheck, nil
	}
	if in.State.Status == container.StateExited || in.State.Status == container.StateDead {
		return exited, c.exitOf(ctx, in.State)
	}
	if in.State.Health == nil {
		return container.NoHealthcheck, nil
	}
	return in.State.Health.Status, nil
}

// unhealthy stops the container and returns the error for a failed health check.
func (c *Controller) unhealthy(ctx context.Context) error {
	if err := c.Shutdown(ctx); err != nil {
		return err
	}
	in, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	return &taskerr.ExitError{Code: in.State.ExitCode, Cause: errUnhealthy, Detail: healthOutput(in.State)}
}

// Wait blocks until the container ends: nil when it exited with 0, an
// *taskerr.ExitError otherwise. A container that becomes unhealthy is stopped.
// It returns early, with a *ready.RunningError, when the container serves other ports than it did,
// has another health that is only reported, or was restarted.
func (c *Controller) Wait(ctx context.Context) error {
	c.rememberFolders(ctx)
	defer c.leaveFolders(ctx)
	in, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	await, err := c.x.Containers.Wait(ctx, c.name, container.WaitConditionNotRunning)
	if err != nil {
		return err
	}
	if err = c.postStart(ctx); err != nil { // a user may have restarted the container
		return err
	}
	defer c.reportFallback(in.Config)()
	exits := make(chan error, 1)
	waitCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The goroutine ends with the container or with waitCtx.
	go func() {
		_, err := await(waitCtx)
		exits <- err
	}()
	tick := time.NewTicker(healthPoll)
	defer tick.Stop()
	if in.Config == nil || !hasHealthcheck(in.Config.Healthcheck) {
		tick.Stop()
	}
	recheck, stop := c.rechecks()
	defer stop()
	look, news := c.watchPorts(ctx, in.Config)
	for news == nil {
		select {
		case <-recheck:
			c.heard.watched, c.heard.probe.runsSince = time.Now(), time.Now()
			look, news = c.watchPorts(ctx, in.Config)
		case <-look:
			look, news = c.watchPorts(ctx, in.Config)
		case err = <-exits:
			if err != nil {
				return err
			}
			if in, err = c.inspect(ctx); err != nil {
				return err
			}
			if in.State != nil && in.State.Running {
				return c.heard.news() // a user has restarted it, and the next call waits for its new process
			}
			return c.exitOf(ctx, in.State)
		case <-tick.C:
			switch state, err := c.health(ctx); {
			case err != nil:
			case c.onlyReportsHealth():
				news = c.reportHealth(ctx, state)
			case state == container.Unhealthy:
				return c.unhealthy(ctx)
			}
		}
	}
	return news
}

// Shutdown stops the container: its stop signal, then, after its grace period, a
// kill.
func (c *Controller) Shutdown(ctx context.Context) error {
	defer c.leaveFolders(ctx)
	in, err := c.inspect(ctx)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if in.State == nil || !in.State.Running {
		return c.release(ctx, in)
	}
	if err = awaitRequests(ctx, in.State.Pid, c.a.Revision.Routed, min(cmp.Or(c.grace(), requestGrace), requestGrace)); err != nil {
		return err
	}
	err = c.stop(ctx, c.name)
	if errdefs.IsNotFound(err) || errdefs.IsNotModified(err) {
		return nil
	}
	return err
}

// Remove removes the container, and those of its anonymous volumes that need not outlive the task.
func (c *Controller) Remove(ctx context.Context) error {
	defer c.leaveFolders(ctx)
	err := c.removeContainer(ctx)
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// Status returns the container's status for the API, nil if there is no container.
func (c *Controller) Status(ctx context.Context) (*swarm.ContainerStatus, []swarm.PortConfig, error) {
	in, err := c.inspect(ctx)
	if errdefs.IsNotFound(err) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	st := &swarm.ContainerStatus{ContainerID: in.ID}
	if in.State != nil {
		st.PID, st.ExitCode = in.State.Pid, in.State.ExitCode
	}
	return st, hostPorts(c.a, in), nil
}

// stop ends a container of the task's service.
func (c *Controller) stop(ctx context.Context, ref string) error {
	return c.x.Containers.Stop(ctx, ref, "", c.a.Revision.Spec.ContainerSpec.StopGracePeriod)
}

// grace returns [containers.Extra.StopGrace].
func (c *Controller) grace() time.Duration {
	if g := c.a.Revision.Spec.ContainerSpec.StopGracePeriod; g != nil {
		return max(*g, time.Nanosecond) // 0 means that the service has none
	}
	return 0
}

// hostPorts returns the ports in host mode, with the ports of the node that were chosen.
func hostPorts(a *object.Assignment, in container.InspectResponse) []swarm.PortConfig {
	var out []swarm.PortConfig
	for _, p := range a.Task.Ports {
		if p.PublishMode != swarm.PortConfigPublishModeHost {
			continue
		}
		if p.PublishedPort == 0 && in.NetworkSettings != nil {
			p.PublishedPort = chosen(p, in.NetworkSettings)
		}
		out = append(out, p)
	}
	return out
}

func chosen(p swarm.PortConfig, n *container.NetworkSettings) uint32 {
	for port, bindings := range n.Ports {
		if uint32(port.Num()) != p.TargetPort || port.Proto() != p.Protocol {
			continue
		}
		for _, b := range bindings {
			if v, err := strconv.ParseUint(b.HostPort, 10, 16); err == nil {
				return uint32(v)
			}
		}
	}
	return 0
}

// hasHealthcheck reports whether the container has a health check. One that comes
// with the image is known only once the container is created.
func hasHealthcheck(h *container.HealthConfig) bool {
	return h != nil && len(h.Test) > 0 && h.Test[0] != "NONE"
}

func ended(s *container.State) error {
	if s == nil || (s.ExitCode == 0 && s.Error == "") {
		return nil
	}
	var cause error
	switch {
	case s.OOMKilled:
		cause = errors.New("out of memory")
	case s.Error != "":
		cause = errors.New(s.Error)
	}
	return &taskerr.ExitError{Code: s.ExitCode, Cause: cause}
}
