package migrate

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/migrate/plan"
	"skep/store/pace"
)

// FarDocker is Docker's daemon on one of the old machines, in a move to other machines. No node of Skep
// runs there, so the command does that machine's half of each step through Docker's API.
type FarDocker struct {
	// Host is the machine's host name.
	Host string

	// id is the machine's ID in Docker's swarm, and via the name of the context that should lead to it.
	id, via string
	// client is nil if the context could not be opened, and missing is then the error.
	client  *client.Client
	missing error
	// mu lets one helper run at a time. It also guards image, the name of the helper's image, which is
	// empty until the daemon is known to have it.
	mu    sync.Mutex
	image string
}

// NewFarNode returns the node of Docker's swarm that has an ID, and that the context via should lead to.
func NewFarNode(id, host, via string, connect func() (*client.Client, error)) *FarDocker {
	d := &FarDocker{Host: host, id: id, via: via}
	d.client, d.missing = connect()
	return d
}

// Close ends the connections.
func (d *FarDocker) Close() {
	if d.missing == nil {
		_ = d.client.Close()
	}
}

// Check fails unless the daemon answers, is the right one, and can run the helper.
func (d *FarDocker) Check(ctx context.Context) error {
	if d.missing != nil {
		return fmt.Errorf("context %s: %w: run 'docker context create %[3]s --docker host=ssh://root@%[3]s', or specify another context with --via %[3]s=CONTEXT", d.via, d.missing, d.Host)
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	found, err := d.client.Info(ctx, client.InfoOptions{})
	switch info := found.Info; {
	case err != nil:
		return fmt.Errorf("context %s: %w", d.via, err)
	case info.Swarm.NodeID != d.id:
		return fmt.Errorf("context %s points to %s, which is not node %s of this swarm: specify the right context with --via %s=CONTEXT", d.via, info.Name, d.id, d.Host)
	case runtime.GOOS == "linux" && plan.Architecture(info.Architecture) != runtime.GOARCH:
		return fmt.Errorf("this skep binary must run on that machine as a helper, but is built for another architecture: run the command on a machine that is also %s", info.Architecture)
	}
	return nil
}

// Survey adds the daemon's containers, and what it has of the survey's volumes.
func (d *FarDocker) Survey(ctx context.Context, s *api.MigrateSurvey) (err error) {
	if err = d.Check(ctx); err != nil {
		return err
	}
	s.DockerNode = d.id
	if s.Docker, err = d.containers(ctx); err != nil || len(s.Volumes) == 0 {
		return err
	}
	sizes, err := d.sizes(ctx)
	if err != nil {
		return fmt.Errorf("measure Docker's volumes: %w", err)
	}
	for name, v := range s.Volumes {
		found, err := d.client.VolumeInspect(ctx, name, client.VolumeInspectOptions{})
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
		v.InDocker = err == nil
		v.Plain = plain(found.Volume)
		v.Size = sizes[name]
		s.Volumes[name] = v
	}
	return nil
}

// plain reports whether the data of a volume is in Docker's own directory, and so can be copied.
func plain(v volume.Volume) bool { return v.Driver == "local" && len(v.Options) == 0 }

func (d *FarDocker) containers(ctx context.Context) ([]api.SurveyedContainer, error) {
	list, err := d.client.ContainerList(ctx, client.ContainerListOptions{All: true})
	return api.ActiveContainers(list.Items), err
}

// sizes returns the sizes of the daemon's volumes. It tries several times, because older daemons refuse
// while they measure for another client.
func (d *FarDocker) sizes(ctx context.Context) (map[string]int64, error) {
	options := client.DiskUsageOptions{Volumes: true, Verbose: true}
	usage, err := d.client.DiskUsage(ctx, options)
	for try := 0; err != nil && try < 20 && pace.Pause(ctx, 500*time.Millisecond) == nil; try++ {
		usage, err = d.client.DiskUsage(ctx, options)
	}
	sizes := map[string]int64{}
	for _, v := range usage.Volumes.Items {
		if v.UsageData != nil {
			sizes[v.Name] = max(v.UsageData.Size, 0)
		}
	}
	return sizes, err
}

// Save returns an image as an archive without tags.
func (d *FarDocker) Save(ctx context.Context, image string) (io.ReadCloser, error) {
	if err := d.Check(ctx); err != nil {
		return nil, err
	}
	found, err := d.client.ImageInspect(ctx, image)
	if err != nil {
		return nil, err
	}
	return d.client.ImageSave(ctx, []string{found.ID})
}
