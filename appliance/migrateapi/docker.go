package migrateapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

// dockerd is the Docker daemon of this machine, for one request.
type dockerd struct {
	*client.Client
	// node is its ID in its swarm.
	node string
}

// connect returns the machine's Docker daemon. It refuses a node of Skep, which can listen on Docker's socket.
func connect(ctx context.Context, host string) (*dockerd, error) {
	isSkep := false
	c, err := client.New(client.WithHost(host), client.WithHTTPResponseHook(func(r *http.Response) {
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
		err = errors.New("that socket belongs to a Skep node, not to Docker")
	case d.node == "":
		err = errors.New("the daemon is not part of a swarm, or is locked")
	default:
		return d, nil
	}
	d.close()
	return nil, fmt.Errorf("query Docker at %s: %w", host, err)
}

func (d *dockerd) close() { _ = d.Close() }

func (d *dockerd) containers(ctx context.Context) ([]api.SurveyedContainer, error) {
	list, err := d.ContainerList(ctx, client.ContainerListOptions{All: true})
	return api.ActiveContainers(list.Items), err
}

// errNotPlain is the error for a volume whose data is not in Docker's directory.
var errNotPlain = errors.New("it has a driver or options in Docker, so it cannot be copied")

// dir returns the directory with the data of a volume.
func (d *dockerd) dir(ctx context.Context, name string) (string, error) {
	found, err := d.VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	hasOwnStorage := found.Volume.Driver != "local" || len(found.Volume.Options) > 0
	if err == nil && hasOwnStorage {
		err = errNotPlain
	}
	return found.Volume.Mountpoint, err
}

// checkAtRest fails if a container of either engine has the volume, or Docker's kept one. In a remote step
// the command checks Docker's containers.
func (j *job) checkAtRest(ctx context.Context) error {
	own, err := j.Containers(ctx)
	if err == nil {
		err = api.CheckUnused("Skep", api.ActiveContainers(own), j.Volume)
	}
	if err != nil || j.Remote {
		return err
	}
	theirs, err := j.docker.containers(ctx)
	if err != nil {
		return err
	}
	return api.CheckUnused("Docker", theirs, j.Volume, j.kept())
}

// surveyOwn adds the node's volumes, copies and room.
func (a *API) surveyOwn(ctx context.Context, s *api.MigrateSurvey, names []string) (err error) {
	s.Volumes = map[string]api.SurveyedVolume{}
	for _, name := range names {
		if volumes.ValidName(name) {
			copied, _ := treesync.Measure(ctx, a.staged(name)) // there may be no copy
			s.Volumes[name] = api.SurveyedVolume{InSkep: a.has(ctx, name), Copied: copied.Size}
		}
	}
	s.Copies = a.copies()
	s.Room, err = treesync.Room(a.Volumes.Dir())
	return err
}

// surveyDocker adds Docker's containers, and what it has of the survey's volumes.
func (a *API) surveyDocker(ctx context.Context, s *api.MigrateSurvey) error {
	d, err := connect(ctx, a.Docker)
	if err != nil {
		return err
	}
	defer d.close()
	s.DockerNode = d.node
	if s.Docker, err = d.containers(ctx); err != nil {
		return err
	}
	for name, v := range s.Volumes {
		if s.Volumes[name], err = d.surveyVolume(ctx, name, v); err != nil {
			return fmt.Errorf("volume %.300s: %w", name, err)
		}
	}
	return nil
}

func (d *dockerd) surveyVolume(ctx context.Context, name string, v api.SurveyedVolume) (api.SurveyedVolume, error) {
	dir, err := d.dir(ctx, name)
	v.InDocker = !errdefs.IsNotFound(err)
	v.Plain = err == nil
	if !v.InDocker || errors.Is(err, errNotPlain) {
		return v, nil
	}
	if err != nil {
		return v, err
	}
	totals, err := treesync.Measure(ctx, dir)
	v.Size = totals.Size
	return v, err
}

func (a *API) has(ctx context.Context, name string) bool {
	_, err := a.Volumes.Inspect(ctx, name)
	return err == nil
}
