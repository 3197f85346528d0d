package migrateapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"skep/admin/machine"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

// dockerd is the Docker daemon of this machine, for one request.
type dockerd struct {
	*client.Client
	// node is its ID in its swarm.
	node string
}

func connect(ctx context.Context, host string) (*dockerd, error) {
	isSkep := false
	c, err := client.New(client.WithHost(host), client.WithResponseHook(func(r *http.Response) {
		isSkep = strings.HasPrefix(r.Header.Get("Server"), "Skep/")
	}))
	if err != nil {
		return nil, err
	}
	info, err := c.Info(ctx, client.InfoOptions{})
	d := &dockerd{Client: c, node: info.Info.Swarm.NodeID}
	switch {
	case err != nil:
	case isSkep:
		err = errors.New("a node of Skep listens there")
	case d.node == "":
		err = errors.New("it is in no swarm, or locked")
	default:
		return d, nil
	}
	d.close()
	return nil, fmt.Errorf("ask Docker at %s: %w", host, err)
}

func (d *dockerd) close() { _ = d.Close() }

func (d *dockerd) containers(ctx context.Context) ([]machine.SurveyedContainer, error) {
	list, err := d.ContainerList(ctx, client.ContainerListOptions{All: true})
	return active(list.Items), err
}

// errNotPlain is the error for a volume whose data is not in Docker's directory.
var errNotPlain = errors.New("it has a driver or options in Docker")

// dir returns the directory with the data of a volume.
func (d *dockerd) dir(ctx context.Context, name string) (string, error) {
	found, err := d.VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if v := found.Volume; err == nil && (v.Driver != "local" || len(v.Options) > 0) {
		err = errNotPlain
	}
	return found.Volume.Mountpoint, err
}

// active returns the containers that run, and those of tasks that are about to. One that is being
// removed has the state running until it has stopped.
func active(all []container.Summary) (list []machine.SurveyedContainer) {
	for _, c := range all {
		service := c.Labels["com.docker.swarm.service.name"]
		stopped := slices.Contains([]container.ContainerState{container.StateExited, container.StateDead, container.StateRemoving}, c.State)
		if stopped || c.State == container.StateCreated && service == "" {
			continue
		}
		s := machine.SurveyedContainer{Name: strings.TrimPrefix(strings.Join(c.Names, " "), "/"), Service: service, ImageID: c.ImageID, Volumes: map[string]string{}}
		for _, m := range c.Mounts {
			if m.Type == mount.TypeVolume {
				s.Volumes[m.Destination] = m.Name
			}
		}
		list = append(list, s)
	}
	return list
}

// checkUnused fails if one of the containers of an engine has a volume.
func checkUnused(engine string, list []machine.SurveyedContainer, names ...string) error {
	for _, c := range list {
		for _, name := range c.Volumes {
			if slices.Contains(names, name) {
				return fmt.Errorf("%s's container %s has volume %s: stop it, and run this again", engine, c.Name, name)
			}
		}
	}
	return nil
}

// checkAtRest fails if a container of either engine has the volume, or Docker's kept one.
func (j *job) checkAtRest(ctx context.Context) error {
	theirs, err := j.docker.containers(ctx)
	if err != nil {
		return err
	}
	own, err := j.Containers(ctx)
	if err != nil {
		return err
	}
	return errors.Join(checkUnused("Docker", theirs, j.Volume, j.kept()), checkUnused("Skep", active(own), j.Volume))
}

func (a *API) survey(ctx context.Context, s *machine.Survey, names []string) error {
	d, err := connect(ctx, a.Docker)
	if err != nil {
		return err
	}
	defer d.close()
	s.DockerNode, s.Volumes = d.node, map[string]machine.SurveyedVolume{}
	if s.Docker, err = d.containers(ctx); err != nil {
		return err
	}
	for _, name := range names {
		if s.Volumes[name], err = a.surveyVolume(ctx, d, name); err != nil {
			return fmt.Errorf("volume %.300s: %w", name, err)
		}
	}
	s.Room, err = treesync.Room(a.Volumes.Dir())
	return err
}

func (a *API) surveyVolume(ctx context.Context, d *dockerd, name string) (v machine.SurveyedVolume, err error) {
	if !volumes.ValidName(name) {
		return v, nil
	}
	v.InSkep = a.has(ctx, name)
	dir, err := d.dir(ctx, name)
	v.InDocker, v.Plain = !errdefs.IsNotFound(err), err == nil
	if !v.InDocker || errors.Is(err, errNotPlain) {
		return v, nil
	}
	if err != nil {
		return v, err
	}
	copied, _ := treesync.Measure(ctx, a.staged(name)) // there may be no copy
	totals, err := treesync.Measure(ctx, dir)
	v.Size, v.Copied = totals.Size, copied.Size
	return v, err
}

func (a *API) has(ctx context.Context, name string) bool {
	_, err := a.Volumes.Inspect(ctx, name)
	return err == nil
}
