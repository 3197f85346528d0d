// Package record defines what is stored about a container, its record and its status, and keeps both in encrypted
// files. It also knows where a container's other files are.
package record

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"

	"skep/exec/logconfig"
	"skep/exec/reexec"
	"skep/exec/runspec"
	"skep/exec/volumes"
	"skep/net/endpoint"
	"skep/store/datastore"
	"skep/store/errkind"
	"skep/store/labelspec"
)

// Container is the configuration of a container. Only its name, networks, limits and restart
// policy can change. It is stored as JSON under these field names.
type Container struct {
	ID, Name string
	Created  time.Time
	// Config is merged with the image's.
	Config  container.Config
	Host    container.HostConfig
	Network *network.NetworkingConfig `json:",omitempty"`
	ImageID string
	Extra   Extra
	Mounts  []Mount
	Devices []runspec.Device `json:",omitempty"`
	// Disconnected says that the network mode is "none" because the container left its last network. With
	// the mode "host", it says that the container shows no network while it does not run.
	Disconnected bool `json:",omitempty"`
	// PublishesIPv6 opens its ports without an address on IPv6, too. It is set for every new container. A stored record
	// without it stays so, because an upgrade must open no port.
	PublishesIPv6 bool `json:",omitempty"`
	// Private has the ports of Host that accept only private sources. It is chosen when the container is created, because
	// an upgrade must close no port.
	Private datastore.Private `json:",omitempty"`
	// IsGraceChosen is set if a task's service has a stop_grace_period. Extra.StopGrace does not show that, because 1.2.0
	// stores [DefaultGrace] for a service without one.
	IsGraceChosen bool `json:",omitempty"`
	// CreatedMode is the network mode that it was created with, once it has another.
	CreatedMode container.NetworkMode `json:",omitempty"`
}

// Mount is a mount of the container: Point is for the API, Mount for the
// specification.
type Mount struct {
	Point container.MountPoint
	Mount runspec.Mount
	// Volume is the name of the volume, empty for other mounts. Fill says that at a
	// start an empty volume gets the files that the image has there. An Anonymous volume is
	// removed with the container.
	Volume          string `json:",omitempty"`
	Fill, Anonymous bool   `json:",omitempty"`
	// ImageID is set for a mount of type image. Point.Name is then the name that the request gave it.
	ImageID string `json:",omitempty"`
	// Subpath is the part of the volume or image that is mounted; empty means all.
	Subpath string `json:",omitempty"`
	// Hidden mounts are not shown by the API, as in Docker: those of --tmpfs.
	Hidden bool `json:",omitempty"`
}

// Images yields the name and the ID of the container's image, and of those that it mounts.
func (r *Container) Images() iter.Seq2[string, string] {
	return func(yield func(name, id string) bool) {
		if !yield(r.Config.Image, r.ImageID) {
			return
		}
		for _, m := range r.Mounts {
			if m.ImageID != "" && !yield(m.Point.Name, m.ImageID) {
				return
			}
		}
	}
}

// Requested returns the type, source and propagation of the mount in the form of a request.
func (m Mount) Requested() mount.Mount {
	return mount.Mount{Type: m.Point.Type, Source: cmp.Or(m.Volume, m.Mount.Source), BindOptions: &mount.BindOptions{Propagation: m.Point.Propagation}}
}

// Status is the state of a container. It is stored as JSON under these field names.
type Status struct {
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

// Response returns how the container ended, as the API has it.
func (s *Status) Response() container.WaitResponse {
	r := container.WaitResponse{StatusCode: int64(s.ExitCode)}
	if s.Error != "" {
		r.Error = &container.WaitExitError{Message: s.Error}
	}
	return r
}

// IsTask reports whether the container is that of a swarm task.
func (r *Container) IsTask() bool { return labelspec.TaskOf(r.Config.Labels, r.Name) != "" }

// IsSpentTask reports whether the container is that of a task that does not run, and takes no volume with it. A task can
// end without having started. One that is yet to start has the image of its service, which is never removed.
func (r *Container) IsSpentTask(s Status) bool {
	hasData := slices.ContainsFunc(r.Mounts, func(m Mount) bool { return m.Anonymous })
	return r.IsTask() && !s.Running && !hasData
}

// IsBuildStep reports whether the container runs a step of a build.
func (r *Container) IsBuildStep() bool { return r.Config.Labels[labelspec.BuildStep] != "" }

// RunsBuildStep is like [Container.IsBuildStep], but false for a user's container that has inherited the label from the
// image of a step.
func (r *Container) RunsBuildStep() bool {
	return r.IsBuildStep() && r.Config.Labels[labelspec.BuildStep] == r.ImageID
}

// Builds reports whether the container builds images: it runs a step, or BuildKit for 'docker buildx create'.
func (r *Container) Builds() bool {
	return r.RunsBuildStep() || strings.HasPrefix(r.Name, "buildx_buildkit_") && !r.IsTask()
}

// State returns the state as the API names it.
func (s *Status) State() container.ContainerState {
	switch {
	case s.Restarting:
		return container.StateRestarting
	case s.Paused:
		return container.StatePaused
	case s.Running:
		return container.StateRunning
	case s.StartedAt.IsZero():
		return container.StateCreated
	}
	return container.StateExited
}

// IDLength is the length of a container's ID.
const IDLength = 64

// NewID returns a random ID for a container or an execution.
func NewID() string {
	var b [IDLength / 2]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// LogConfig returns the container's log driver. Its options were checked at the creation.
func (r *Container) LogConfig() *logconfig.Config {
	c, _ := logconfig.Parse(r.Host.LogConfig.Type, r.Host.LogConfig.Config)
	return c
}

// Extra is the stored form of the settings that the Engine API does not have. The type of the
// same name in package containers describes the fields.
type Extra struct {
	Files     []reexec.File
	Env       []string `json:",omitempty"`
	Ports     []endpoint.Port
	Overlays  []endpoint.Overlay `json:",omitempty"`
	StopGrace time.Duration
	// PlainVolumes is not saved: a volume keeps its options for as long as a container has it.
	PlainVolumes bool            `json:"-"`
	Volumes      []volumes.Grant `json:",omitempty"`
	Spec         string          `json:",omitempty"`
	// Inherited is not saved: the mounts have the result.
	Inherited map[string]string `json:"-"`
	StandIns  []string          `json:",omitempty"`

	PostStart, PreStop []labelspec.Hook `json:",omitempty"`
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
