package containers

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/exec/runspec"
	"skep/net/endpoint"
)

// record is the configuration of a container. Only its name, networks, limits and restart
// policy can change. It is stored as JSON under these field names.
type record struct {
	ID, Name string
	Created  time.Time
	// Config is merged with the image's.
	Config  container.Config
	Host    container.HostConfig
	Network *network.NetworkingConfig `json:",omitempty"`
	ImageID string
	Extra   Extra
	Mounts  []mountPoint
	Devices []runspec.Device `json:",omitempty"`
	// Disconnected says that the network mode is "none" because the container left its last network.
	Disconnected bool `json:",omitempty"`
}

// mountPoint is a mount of the container: Point is for the API, Mount for the
// specification.
type mountPoint struct {
	Point container.MountPoint
	Mount runspec.Mount
	// Volume is the name of the volume, empty for other mounts. Fill says that at a
	// start an empty volume gets the files that the image has there. An Anonymous volume is
	// removed with the container.
	Volume          string `json:",omitempty"`
	Fill, Anonymous bool   `json:",omitempty"`
	// Subpath is the part of the volume that is mounted; empty means all.
	Subpath string `json:",omitempty"`
	// Hidden mounts are not shown by the API, as in Docker: those of --tmpfs.
	Hidden bool `json:",omitempty"`
}

// status is the state of a container. It is stored as JSON under these field names.
type status struct {
	Running, Paused, Restarting bool
	OOMKilled                   bool `json:",omitempty"`
	Pid                         int
	ExitCode                    int
	Error                       string `json:",omitempty"`
	StartedAt, FinishedAt       time.Time
	Restarts                    int
	// Overlays are its endpoints on networks of the swarm since it was last started.
	Overlays []endpoint.Overlay `json:",omitempty"`
	// Stopped says that a user stopped it: no restart policy applies.
	Stopped bool
}

// Each container has two sealed files. The state changes often and can be found out
// again, so it is not synced to the disk.
const (
	recordFile = "config"
	stateFile  = "state"
)

func (e *Engine) saveRecord(r *record) error { return e.save(r.ID, recordFile, r, true) }

func (e *Engine) saveState(id string, s *status) error { return e.save(id, stateFile, s, false) }

func sealDomain(id, file string) string { return "container/" + id + "/" + file }

func (e *Engine) save(id, file string, v any, sync bool) error {
	plain, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("save container: %w", err)
	}
	e.saving.RLock()
	defer e.saving.RUnlock()
	if err := e.write(filepath.Join(e.dir(id), file), e.cfg.Sealer.Seal(sealDomain(id, file), plain), sync); err != nil {
		return fmt.Errorf("save container: %w", err)
	}
	return nil
}

// tmpSuffix ends the name of a file that is being written.
const tmpSuffix = ".tmp"

func (e *Engine) write(path string, sealed []byte, sync bool) error {
	tmp, err := os.OpenFile(path+tmpSuffix, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = tmp.Write(sealed)
	if sync && err == nil {
		err = tmp.Sync()
	}
	if err = errors.Join(err, tmp.Close()); err != nil {
		return err
	}
	return os.Rename(tmp.Name(), path)
}

func (e *Engine) read(id, file string, v any) error {
	sealed, err := os.ReadFile(filepath.Join(e.dir(id), file))
	if err != nil {
		return fmt.Errorf("read container: %w", err)
	}
	plain, err := e.cfg.Sealer.Open(sealDomain(id, file), sealed)
	if err != nil {
		return fmt.Errorf("read container %s: %w", id, err)
	}
	if err := json.Unmarshal(plain, v); err != nil {
		return fmt.Errorf("read container %s: %w", id, err)
	}
	return nil
}
