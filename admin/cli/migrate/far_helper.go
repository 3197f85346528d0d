package migrate

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/pace"
)

// Docker's API cannot copy a volume exactly, or read the values of secrets. The helper does that: it is
// this program, run in a container on the old machine with one directory of that machine mounted.

// helperName is the name of the helper's container and image, and the label of the container. A name
// is unique, so the helper of a command that was killed cannot run beside the next one.
const helperName = "skep-migrate"

// program returns this program, and the name of its image.
func program() (text []byte, image string, err error) {
	text, err = os.ReadFile("/proc/self/exe")
	return text, fmt.Sprintf("%s:%.6x", helperName, sha256.Sum256(text)), err
}

// install gives the daemon an image that has only this program.
func (d *FarDocker) install(ctx context.Context) error {
	if d.image != "" {
		return nil
	}
	text, image, err := program()
	if err != nil {
		return err
	}
	if _, err = d.client.ImageInspect(ctx, image); errdefs.IsNotFound(err) {
		err = d.importImage(ctx, image, text)
	}
	if err == nil {
		d.image = image
	}
	return err
}

func (d *FarDocker) importImage(ctx context.Context, image string, text []byte) error {
	var head bytes.Buffer
	if err := tar.NewWriter(&head).WriteHeader(&tar.Header{Name: api.MigrateHelper[1:], Mode: 0o755, Size: int64(len(text))}); err != nil {
		return err
	}
	// A tar file pads its content to a whole block, and ends with two blocks of zeros.
	const block = 512
	end := make([]byte, -len(text)&(block-1)+2*block)
	source := client.ImageImportSource{SourceName: "-", Source: io.MultiReader(&head, bytes.NewReader(text), bytes.NewReader(end))}
	reply, err := d.client.ImageImport(ctx, source, image, client.ImageImportOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = reply.Close() }()
	said, _ := io.ReadAll(reply) // only for the error: the inspection tells whether the import has worked
	if _, err = d.client.ImageInspect(ctx, image); err != nil {
		return fmt.Errorf("import the image %s: %w: %s", image, err, said)
	}
	return nil
}

// dismiss ends and removes the helper, if there is one.
func (d *FarDocker) dismiss(ctx context.Context) error {
	for try := 0; ; try++ {
		found, err := d.client.ContainerInspect(ctx, helperName, client.ContainerInspectOptions{})
		if err == nil && found.Container.Config.Labels[helperName] == "" {
			// Without the label it is not ours, and must not be removed.
			return errors.New("cannot create the helper container, because another container is named " + helperName + ": rename that container")
		}
		if err == nil {
			_, err = d.client.ContainerRemove(ctx, found.Container.ID, client.ContainerRemoveOptions{Force: true})
		}
		if err == nil || errdefs.IsNotFound(err) {
			return nil
		}
		// Docker may be removing it for a command that was killed.
		worthRetry := errdefs.IsConflict(err) && try != 100
		if !worthRetry {
			return err
		}
		if pace.Pause(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

// helperOptions describes the helper's container. It mounts one directory of the machine, and has no
// network. It has no log either, because Docker would store the files and secrets that the helper sends.
func helperOptions(image string, errand api.MigrateErrand, dir string, writes bool) client.ContainerCreateOptions {
	argument, _ := json.Marshal(errand) // cannot fail
	return client.ContainerCreateOptions{
		Name: helperName,
		Config: &container.Config{
			Image: image, Entrypoint: []string{api.MigrateHelper, string(argument)}, Labels: map[string]string{helperName: "helper"},
			OpenStdin: true, StdinOnce: true, AttachStdin: true, AttachStdout: true, AttachStderr: true, NetworkDisabled: true,
		},
		HostConfig: &container.HostConfig{
			Mounts:      []mount.Mount{{Type: mount.TypeBind, Source: dir, Target: dir, ReadOnly: !writes}},
			NetworkMode: "none", LogConfig: container.LogConfig{Type: "none"}, ReadonlyRootfs: true,
			// It must see owners and all extended attributes as the machine does.
			UsernsMode: "host", CapAdd: []string{"SYS_ADMIN"}, SecurityOpt: []string{"label=disable"},
		},
	}
}

// help runs a helper for one errand, and calls talk with its standard streams. It first removes a helper
// that a killed command has left, which may still be writing.
func (d *FarDocker) help(ctx context.Context, errand api.MigrateErrand, dir string, writes bool, talk func(client.HijackedResponse) error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := errors.Join(d.install(ctx), d.dismiss(ctx)); err != nil {
		return err
	}
	created, err := d.client.ContainerCreate(ctx, helperOptions(d.image, errand, dir, writes))
	if err != nil {
		return fmt.Errorf("create the helper container: %w", err)
	}
	return errors.Join(d.converse(ctx, created.ID, talk), d.dismiss(ctx))
}

func (d *FarDocker) converse(ctx context.Context, id string, talk func(client.HijackedResponse) error) error {
	helper, err := d.client.ContainerAttach(ctx, id, client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true, Stderr: true})
	if err != nil {
		return fmt.Errorf("attach to the helper container: %w", err)
	}
	defer helper.Close()
	defer context.AfterFunc(ctx, helper.Close)()
	if _, err = d.client.ContainerStart(ctx, id, client.ContainerStartOptions{}); err != nil {
		return fmt.Errorf("start the helper container: %w", err)
	}
	return talk(helper.HijackedResponse)
}

// Tidy removes the helper and its image.
func (d *FarDocker) Tidy(ctx context.Context) error {
	if err := d.Check(ctx); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	_, image, err := program()
	if err = errors.Join(err, d.dismiss(ctx)); err != nil {
		return err
	}
	d.image = ""
	if _, err = d.client.ImageRemove(ctx, image, client.ImageRemoveOptions{}); errdefs.IsNotFound(err) {
		return nil
	}
	return err
}
