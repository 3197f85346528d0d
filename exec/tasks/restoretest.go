package tasks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"

	"skep/exec/containers"
	"skep/store/object"
)

// A backup is known to be good only once the service's own program has started on it. A restore test checks that in a
// container, and such a container also loads a database dump. It must not affect the real service, so it has no network
// and no access to the service's data.

// RestoreTest is a container with a service's image, command, variables, secrets and configs, which runs on restored
// data.
type RestoreTest struct {
	// ID is that of the container.
	ID string
	// Subpaths are the parts of the volume that it mounts. They must exist at its start.
	Subpaths []string
	c        *Controller
}

// Scratch is the local volume that a restore test mounts in place of a swarm volume.
type Scratch struct {
	// Name is the name of the scratch volume, and also of the container. Replaces is the name of the real volume.
	// Labels are the container's labels.
	Name, Replaces string
	Labels         map[string]string
	// Others has the scratch volumes that stand for further swarm volumes, by the names of those.
	Others map[string]string
}

// CreateRestoreTest makes the container of a restore test. The caller removes it, with its anonymous volumes.
func (x *Executor) CreateRestoreTest(ctx context.Context, a *object.Assignment, scratch Scratch) (*RestoreTest, error) {
	c, err := x.Controller(a)
	if err != nil {
		return nil, err
	}
	c.name = scratch.Name
	req, err := request(a)
	if err != nil {
		return nil, err
	}
	fs, err := files(a)
	if err != nil {
		return nil, err
	}
	if !x.Images.Complete(req.Image) {
		if _, err = c.pull(ctx, req.Image, a.Revision.Auth); err != nil {
			return nil, err
		}
	}
	if err = c.pullMounted(ctx); err != nil {
		return nil, err
	}
	isolate(req, scratch)
	made, err := x.Containers.CreateWith(ctx, c.name, req, containers.Extra{Files: fs, StopGrace: c.grace()})
	if err != nil {
		return nil, err
	}
	t := &RestoreTest{ID: made.ID, c: c}
	for _, m := range req.HostConfig.Mounts {
		if m.Source == scratch.Name && m.VolumeOptions.Subpath != "" {
			t.Subpaths = append(t.Subpaths, m.VolumeOptions.Subpath)
		}
	}
	return t, nil
}

// restoreVariable tells the program that it runs alone, so that the member of a cluster does not wait for the others.
const restoreVariable = "SKEP_RESTORE=1"

// isolate changes the request of a task into that of a restore test.
func isolate(req container.CreateRequest, scratch Scratch) {
	req.Labels = scratch.Labels // without those of a task, so that nothing takes it for one
	req.Env = append(req.Env, restoreVariable)
	var health container.HealthConfig
	if req.Healthcheck != nil {
		health = *req.Healthcheck
	}
	// Check often enough not to delay the restore test, but leave idle periods for AwaitReady to see.
	health.Interval = 3 * time.Second
	health.StartInterval = health.Interval
	req.Healthcheck = &health

	h := req.HostConfig
	h.NetworkMode = network.NetworkNone
	h.Privileged = false
	h.Devices, h.DeviceCgroupRules, h.DeviceRequests = nil, nil, nil
	h.PidMode, h.IpcMode, h.UTSMode, h.CgroupnsMode = "", "", "", ""
	h.LogConfig = container.LogConfig{Type: "json-file"}
	// If the node runs short of memory or processors, its tasks come first.
	h.OomScoreAdj = 1000
	h.CPUShares = 256
	for i, m := range h.Mounts {
		h.Mounts[i] = standIn(m, scratch)
	}
}

// standIn returns the mount that a restore test has in place of a task's mount m. The tested volume becomes the scratch
// volume, other volumes become their own scratch volumes or empty anonymous ones, and no bind mount stays writable.
func standIn(m mount.Mount, scratch Scratch) mount.Mount {
	empty := mount.Mount{Type: mount.TypeVolume, Target: m.Target}
	restored := scratch.Others[m.Source]
	if m.Source == scratch.Replaces {
		restored = scratch.Name
	}
	switch {
	case !object.CanHoldData(m):
		return m
	case m.Type == mount.TypeVolume && restored != "":
		var o mount.VolumeOptions
		if given := m.VolumeOptions; given != nil {
			o = mount.VolumeOptions{NoCopy: given.NoCopy, Subpath: given.Subpath}
		}
		return mount.Mount{Type: mount.TypeVolume, Source: restored, Target: m.Target, VolumeOptions: &o}
	case m.Type == mount.TypeVolume:
		return empty
	}
	readOnly := mount.Mount{Type: mount.TypeBind, Source: m.Source, Target: m.Target, ReadOnly: true}
	switch st, err := os.Stat(m.Source); {
	case err != nil:
		return empty
	case st.Mode().IsRegular(), st.IsDir() && m.ReadOnly:
		return readOnly
	case st.IsDir():
		// A directory that the task writes to may have its socket, and a command would then talk to
		// the real database. Being read-only does not prevent that.
		return empty
	}
	readOnly.Source = os.DevNull // in place of a socket or a device
	return readOnly
}

// ErrRestoreTestEnded reports a restore test whose program has ended by itself.
var ErrRestoreTestEnded = errors.New("the service's program exited")

// Start starts the container.
func (t *RestoreTest) Start(ctx context.Context) error {
	return t.c.x.Containers.StartInTurn(ctx, t.ID)
}

// Ended returns nil while the container runs. Otherwise it says how the program has ended, usually as
// [ErrRestoreTestEnded] with the exit code and the last line of its log.
func (t *RestoreTest) Ended(ctx context.Context) error {
	in, err := t.c.x.Containers.Inspect(ctx, t.ID, false)
	switch {
	case err != nil || in.State.Running:
		return err
	case in.State.OOMKilled:
		return errors.New("the service's program ran out of memory")
	}
	return fmt.Errorf("%w with code %d%s", ErrRestoreTestEnded, in.State.ExitCode, lastWords(": ", t.c.lastLogLine(ctx)))
}

// Stop ends the container as it would end a task.
func (t *RestoreTest) Stop(ctx context.Context) error {
	return t.c.stop(ctx, t.ID)
}
