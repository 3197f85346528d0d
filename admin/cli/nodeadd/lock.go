package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/pki/identity"
	"skep/pki/seal"
)

const autolockPath = "/skep/swarm/autolock"

// lock turns autolock on. A swarm that locks before the user has the key is lost at the next power cut, so the key is made
// here, and sent only after it has been saved or shown.
func (r *run) lock(ctx context.Context) error {
	if !r.options.autolock {
		return nil
	}
	if err := r.setKey(ctx); err != nil {
		return fmt.Errorf("%s: turn on autolock: %s", r.swarm.host, printable(remoteMessage(err)))
	}
	for _, m := range r.machines {
		if m.plan.role != swarm.NodeRoleManager {
			continue
		}
		// A manager responds to this once it has encrypted its own keystore with the key.
		if _, err := m.node.Client.SwarmGetUnlockKey(ctx); err != nil {
			return m.failed("turn on autolock", err)
		}
	}
	r.say("Autolock is on. After a manager restarts, run 'skep --context %s swarm unlock --all'.", r.swarm.name)
	return nil
}

func (r *run) setKey(ctx context.Context) error {
	saved, err := readKeyFile(r.options.keyFile)
	if err != nil {
		return err
	}
	var state api.SwarmState
	stateErr := apiclient.Get(ctx, r.swarm.manager, "/skep/swarm", &state)
	if r.swarm.state.autolock && !state.AwaitsKey {
		return r.handOverCurrent(ctx, saved)
	}
	if errors.Is(stateErr, apiclient.ErrNoRoute) {
		return errors.New("this manager's version of Skep does not accept an unlock key from the client: run 'skep swarm update --autolock' first")
	}
	key := saved // from an interrupted run
	if key == "" {
		key = identity.FormatUnlockKey(seal.NewSecret())
	} else {
		r.warn("using the key that is already in %s. If another swarm has it too, run 'skep swarm unlock-key --rotate'.", r.options.keyFile)
	}
	if err := r.handOver(key, saved); err != nil {
		return err
	}
	return apiclient.Post(ctx, r.swarm.manager, autolockPath, swarm.UnlockRequest{UnlockKey: key}, nil)
}

// handOverCurrent gives the swarm's key to the user. One that nobody has fetched yet takes effect only after that.
func (r *run) handOverCurrent(ctx context.Context, saved string) error {
	var current swarm.UnlockKeyResponse
	if err := apiclient.Get(ctx, r.swarm.manager, "/skep/swarm/unlock-key?preview=true", &current); err != nil {
		return err
	}
	if err := r.handOver(current.UnlockKey, saved); err != nil {
		return err
	}
	_, err := r.swarm.manager.SwarmGetUnlockKey(ctx)
	return err
}

// handOver gives the key to the user. saved is the one that is already in the user's file, if any.
func (r *run) handOver(key, saved string) error {
	path := r.options.keyFile
	switch {
	case path == "":
		_, err := fmt.Fprintf(r.docker.Out(), "Store this unlock key in a password manager. No manager can restart without it:\n\n    %s\n\n", key)
		return err
	case saved == "":
		if err := writeKeyFile(path, key); err != nil {
			return err
		}
	case saved != key:
		return fmt.Errorf("%s contains a key that is not this swarm's unlock key, and was not overwritten: choose another --unlock-key-file", path)
	}
	r.say("The unlock key is in %s. Keep it safe: no manager can restart without it.", path)
	return nil
}

// checkKeyFile finds a wrong path before anything is changed.
func checkKeyFile(path string, hasSwarm bool) error {
	key, err := readKeyFile(path)
	if key != "" && !hasSwarm {
		return fmt.Errorf("--unlock-key-file: %s has the key of another swarm: specify a new file", path)
	}
	if err != nil || key != "" || path == "" {
		return err
	}
	probe, err := os.CreateTemp(filepath.Dir(path), ".skep-")
	if err != nil {
		return fmt.Errorf("--unlock-key-file: cannot create %s: %w", path, errors.Unwrap(err))
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// readKeyFile returns "" if the file is missing or empty.
func readKeyFile(path string) (string, error) {
	info, err := os.Stat(path)
	switch {
	case path == "" || errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("--unlock-key-file: %w", err)
	case !info.Mode().IsRegular() || info.Size() > api.MaxKeyFile:
		return "", fmt.Errorf("--unlock-key-file: %s is not a key file: specify a new file", path)
	}
	text, err := os.ReadFile(path)
	if err != nil || len(text) == 0 {
		return "", err
	}
	key := api.UnlockKeyIn(text)
	if _, err := identity.ParseUnlockKey(key); err != nil {
		return "", fmt.Errorf("--unlock-key-file: %s contains something other than an unlock key: specify a new file", path)
	}
	return key, nil
}

func writeKeyFile(path, key string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = io.WriteString(f, key+"\n")
	return errors.Join(err, f.Sync(), f.Close())
}
