package apiclient

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/errkind"
)

// VolumeFiles is a client for the files in volumes. It overrides the three methods that docker's cp command calls,
// and treats their container name as the name of a volume. That command therefore works on volumes unchanged.
type VolumeFiles struct {
	client.APIClient
	// Node is the node that has the volume. If it is empty, the request goes to the node with the data for a volume
	// of the swarm, and to the server itself for a local volume.
	Node string
}

func (c VolumeFiles) url(route, volume, path string, more ...string) string {
	return Query(route, append(more, "volume", volume, "path", path, "node", c.Node)...)
}

// explain rewords the error for a missing route, and marks a 404 so that [errdefs.IsNotFound] recognises it, as it
// does for Docker's own client.
func explain(err error) error {
	if errors.Is(err, ErrNoRoute) {
		return errors.New("the server or the volume's node cannot copy the files of volumes: it is not a Skep node")
	}
	if HasStatus(err, http.StatusNotFound) {
		return errkind.Errorf(errdefs.ErrNotFound, "%w", err)
	}
	return err
}

// ContainerStatPath describes a file of a volume.
func (c VolumeFiles) ContainerStatPath(ctx context.Context, volume string, o client.ContainerStatPathOptions) (got client.ContainerStatPathResult, _ error) {
	err := Get(ctx, c.APIClient, c.url(api.VolumeStatPath, volume, o.Path), &got.Stat)
	return got, explain(err)
}

// CopyFromContainer returns a file or directory of a volume as a tar.
func (c VolumeFiles) CopyFromContainer(ctx context.Context, volume string, o client.CopyFromContainerOptions) (got client.CopyFromContainerResult, _ error) {
	resp, err := Request(ctx, c.APIClient, http.MethodGet, c.url(api.VolumeFilesPath, volume, o.SourcePath), http.NoBody)
	if err != nil {
		return got, explain(err)
	}
	stat, err := base64.StdEncoding.DecodeString(resp.Header.Get(api.StatHeader))
	if err == nil {
		err = json.Unmarshal(stat, &got.Stat)
	}
	if err != nil {
		return got, errors.Join(fmt.Errorf("read the description of %s: %w", o.SourcePath, err), resp.Body.Close())
	}
	got.Content = resp.Body
	return got, nil
}

// CopyToContainer unpacks a tar in a directory of a volume.
func (c VolumeFiles) CopyToContainer(ctx context.Context, volume string, o client.CopyToContainerOptions) (client.CopyToContainerResult, error) {
	_, err := c.put(ctx, c.url(api.VolumeFilesPath, volume, o.DestinationPath), o.Content)
	return client.CopyToContainerResult{}, err
}

// Fill gives a volume its first files. It reports false, and changes nothing, if the volume has data.
func (c VolumeFiles) Fill(ctx context.Context, volume string, archive io.Reader) (filled bool, err error) {
	reply, err := c.put(ctx, c.url(api.VolumeFilesPath, volume, "", "fill", "1"), archive)
	return !reply.HadData, err
}

// Take is like [VolumeFiles.Fill], but the node that has the volume copies the files from its own path from.
func (c VolumeFiles) Take(ctx context.Context, volume, from string) (filled bool, err error) {
	reply, err := c.put(ctx, c.url(api.VolumeTakePath, volume, "", "from", from), http.NoBody)
	return !reply.HadData, err
}

// put sends a tar to a route that writes to a volume. The write has succeeded only if the reply's body says so.
func (c VolumeFiles) put(ctx context.Context, url string, archive io.Reader) (reply api.VolumeWritten, _ error) {
	resp, err := RequestWith(ctx, c.APIClient, http.MethodPut, url, http.Header{"Content-Type": {"application/x-tar"}}, archive)
	if err != nil {
		return reply, explain(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if err = json.NewDecoder(resp.Body).Decode(&reply); err != nil {
		return reply, fmt.Errorf("the node has not confirmed that the files are on its disk: %w", err)
	}
	if reply.Error != "" {
		return reply, errors.New(Printable(reply.Error))
	}
	return reply, nil
}
