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

// In a move to other machines, no Skep node runs on Docker's machine, so the command does that machine's half of
// each step through Docker's API. For work on files it starts the helper: this program, in a container that mounts
// the volume's directory. The Skep node that replaces the machine does the other half.

// Step does both halves of a step: that of Docker's machine, and that of the Skep node n.
func (d *FarDocker) Step(ctx context.Context, n FarNode, step api.MigrateStep) (result api.MigrateResult, err error) {
	step.Remote = true
	// A context can be changed at any time, so each step checks that it still leads to this machine.
	if err = d.Check(ctx); err != nil {
		return result, err
	}
	switch step.Action {
	case api.MigrateCopyIn, api.MigrateCopyOut:
		return d.copy(ctx, n, step)
	case api.MigrateSwap:
		return result, d.swap(ctx, n, step)
	case api.MigratePlace:
		// The node turns the copy into its volume, which would be outdated if Docker were writing again.
		err = d.checkAtRest(ctx, step)
	case api.MigrateDrop:
		// The node deletes its volume, so the helper must first confirm that Docker has the returned data.
		err = d.onVolume(ctx, step, awaitResult)
	default: // this machine has no part in the step
	}
	if err != nil {
		return result, err
	}
	return n.Step(ctx, step)
}

// copy copies a volume once, in either direction. A volume is first copied while its service runs, and a last time
// after the service has stopped. That last copy counts only if no container has the volume before and after it:
// otherwise it could lack writes.
func (d *FarDocker) copy(ctx context.Context, n FarNode, step api.MigrateStep) (result api.MigrateResult, err error) {
	if step.Last {
		if err = d.checkAtRest(ctx, step); err != nil {
			return result, err
		}
	}
	err = d.onVolume(ctx, step, func(helper client.HijackedResponse) (err error) {
		result, err = n.copy(ctx, step, helper)
		return err
	})
	if err == nil && step.Last {
		err = d.checkAtRest(ctx, step)
	}
	return result, err
}

// swap is the step of a move back in which the helper exchanges Docker's volume with the copy from Skep. The node's
// half only checks that none of Skep's containers has the volume.
func (d *FarDocker) swap(ctx context.Context, n FarNode, step api.MigrateStep) error {
	_, err := n.Step(ctx, step)
	if err = errors.Join(err, d.checkAtRest(ctx, step)); err != nil {
		return err
	}
	return d.onVolume(ctx, step, awaitResult)
}

// awaitResult waits for a helper that sends no data, and returns its error.
func awaitResult(helper client.HijackedResponse) error {
	_, err := hear("the helper", helper.Reader, io.Discard)
	return err
}

// checkAtRest fails if a Docker container uses the step's volume, or its kept volume. During a move back, the kept
// volume receives the copy, and after the exchange it holds Docker's former data.
func (d *FarDocker) checkAtRest(ctx context.Context, step api.MigrateStep) error {
	list, err := d.containers(ctx)
	if err != nil {
		return err
	}
	return api.CheckUnused("Docker", list, step.Volume, api.KeptVolume(step.Volume, step.Round))
}

// onVolume runs the helper for a step, and calls talk with its streams. The helper gets write access only for a move
// back.
func (d *FarDocker) onVolume(ctx context.Context, step api.MigrateStep, talk func(client.HijackedResponse) error) (err error) {
	errand := api.MigrateErrand{MigrateStep: step}
	// A move back creates the kept volume, and also Docker's own volume if that was removed since the move.
	create := step.Action == api.MigrateCopyOut
	if errand.Dir, err = d.dir(ctx, step.Volume, create); err != nil {
		return err
	}
	if step.Action == api.MigrateCopyIn {
		const writes = false // a move to Skep never changes Docker's volume
		return d.help(ctx, errand, errand.Dir, writes, talk)
	}
	if errand.Kept, err = d.dir(ctx, api.KeptVolume(step.Volume, step.Round), create); err != nil {
		return err
	}
	// A rename cannot cross mounts, so the helper gets the directory that has all of Docker's volumes.
	allVolumes := path.Dir(path.Dir(errand.Dir))
	writes := step.Action != api.MigrateDrop // that step only checks the exchange
	return d.help(ctx, errand, allVolumes, writes, talk)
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
		err = fmt.Errorf("volume %s has a driver or options in Docker, so it cannot be copied", name)
	}
	return found.Volume.Mountpoint, err
}

// Values reads the secrets and registry logins from the Raft directory of a Docker manager, since Docker's API does
// not return them.
func (d *FarDocker) Values(ctx context.Context, dir, unlockKey string) (values dockerraft.Contents, err error) {
	if err = d.Check(ctx); err != nil {
		return values, fmt.Errorf("read the secrets and registry logins on %s: %w", d.Host, err)
	}
	var text bytes.Buffer
	errand := api.MigrateErrand{MigrateStep: api.MigrateStep{Action: api.MigrateValues}, Dir: dir}
	err = d.help(ctx, errand, dir, false, func(helper client.HijackedResponse) error {
		// The key goes to the helper's input. Docker would store an argument with the container.
		sendErr := json.NewEncoder(helper.Conn).Encode(unlockKey)
		_, hearErr := hear("the helper", helper.Reader, &text)
		return errors.Join(hearErr, sendErr)
	})
	if err == nil {
		err = json.Unmarshal(text.Bytes(), &values)
	}
	if err != nil {
		return values, fmt.Errorf("read the secrets and registry logins in %s on %s: %w", dir, d.Host, err)
	}
	return values, nil
}
