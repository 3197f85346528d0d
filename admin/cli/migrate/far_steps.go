package migrate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/dockerraft"
)

// Step does both halves of a step: this machine's, and that of the node which takes over from it.
func (d *FarDocker) Step(ctx context.Context, n FarNode, step api.MigrateStep) (result api.MigrateResult, err error) {
	step.Remote = true
	if err = d.Check(ctx); err != nil {
		return result, err
	}
	switch step.Action {
	case api.MigrateCopyIn, api.MigrateCopyOut:
		return d.copy(ctx, n, step)
	case api.MigrateSwap:
		return result, d.swap(ctx, n, step)
	case api.MigratePlace:
		err = d.checkAtRest(ctx, step)
	case api.MigrateDrop:
		err = d.onVolume(ctx, step, awaitResult)
	default: // the node's half is all
	}
	if err != nil {
		return result, err
	}
	return n.Step(ctx, step)
}

// copy makes one round. No container may have the volume before or after the last one.
func (d *FarDocker) copy(ctx context.Context, n FarNode, step api.MigrateStep) (result api.MigrateResult, err error) {
	if step.Last {
		if err = d.checkAtRest(ctx, step); err != nil {
			return result, err
		}
	}
	err = d.onVolume(ctx, step, func(helper client.HijackedResponse) (failed error) {
		result, failed = n.copy(ctx, step, helper)
		return failed
	})
	if err == nil && step.Last {
		err = d.checkAtRest(ctx, step)
	}
	return result, err
}

func (d *FarDocker) swap(ctx context.Context, n FarNode, step api.MigrateStep) error {
	_, err := n.Step(ctx, step)
	if err = errors.Join(err, d.checkAtRest(ctx, step)); err != nil {
		return err
	}
	return d.onVolume(ctx, step, awaitResult)
}

func awaitResult(helper client.HijackedResponse) error {
	_, err := hear("the helper", helper.Reader, io.Discard)
	return err
}

func (d *FarDocker) checkAtRest(ctx context.Context, step api.MigrateStep) error {
	list, err := d.containers(ctx)
	if err != nil {
		return err
	}
	return api.CheckUnused("Docker", list, step.Volume, api.KeptVolume(step.Volume, step.Round))
}

// onVolume runs the helper of a step. On the way to Skep it can only read.
func (d *FarDocker) onVolume(ctx context.Context, step api.MigrateStep, talk func(client.HijackedResponse) error) (err error) {
	errand, create := api.MigrateErrand{MigrateStep: step}, step.Action == api.MigrateCopyOut
	if errand.Dir, err = d.dir(ctx, step.Volume, create); err != nil {
		return err
	}
	if step.Action == api.MigrateCopyIn {
		return d.help(ctx, errand, errand.Dir, false, talk)
	}
	if errand.Kept, err = d.dir(ctx, api.KeptVolume(step.Volume, step.Round), create); err != nil {
		return err
	}
	// The exchange needs both in one mount.
	return d.help(ctx, errand, path.Dir(path.Dir(errand.Dir)), step.Action != api.MigrateDrop, talk)
}

// dir returns the directory with the data of a volume.
func (d *FarDocker) dir(ctx context.Context, name string, create bool) (string, error) {
	if create {
		if _, err := d.client.VolumeCreate(ctx, client.VolumeCreateOptions{Name: name}); err != nil {
			return "", err
		}
	}
	found, err := d.client.VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if err == nil && !plain(found.Volume) {
		err = fmt.Errorf("volume %s has a driver or options in Docker", name)
	}
	return found.Volume.Mountpoint, err
}

// Values returns the secrets and logins in the directory of a manager.
func (d *FarDocker) Values(ctx context.Context, dir, unlockKey string) (values dockerraft.Contents, err error) {
	if err = d.Check(ctx); err != nil {
		return values, fmt.Errorf("read the secrets and logins on %s: %w", d.Host, err)
	}
	var text bytes.Buffer
	errand := api.MigrateErrand{MigrateStep: api.MigrateStep{Action: api.MigrateValues}, Dir: dir}
	err = d.help(ctx, errand, dir, false, func(helper client.HijackedResponse) error {
		sent := json.NewEncoder(helper.Conn).Encode(unlockKey)
		_, failed := hear("the helper", helper.Reader, &text)
		return errors.Join(failed, sent)
	})
	if err == nil {
		err = json.Unmarshal(text.Bytes(), &values)
	}
	if err != nil {
		return values, fmt.Errorf("read the secrets and logins in %s on %s: %w", dir, d.Host, err)
	}
	return values, nil
}
