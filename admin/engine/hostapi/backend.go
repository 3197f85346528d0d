package hostapi

import (
	"context"
	"iter"
	"time"

	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/engine/imageapi"
	"skep/exec/logline"
	"skep/exec/stdio"
	"skep/store/object"
)

// Containers is the node's container runtime. A ref is an ID, a name or a
// unique prefix of an ID. Errors are of the kinds of containerd/errdefs.
type Containers interface {
	Create(ctx context.Context, name string, req container.CreateRequest) (container.CreateResponse, error)
	Start(ctx context.Context, ref string) error
	// Stop and Restart use the container's own signal and timeout if these are
	// empty or nil. A negative timeout waits forever.
	Stop(ctx context.Context, ref, signal string, timeout *time.Duration) error
	Restart(ctx context.Context, ref, signal string, timeout *time.Duration) error
	Kill(ctx context.Context, ref, signal string) error
	Pause(ctx context.Context, ref string) error
	Unpause(ctx context.Context, ref string) error
	Update(ctx context.Context, ref string, u container.UpdateConfig) (warnings []string, err error)
	Rename(ctx context.Context, ref, name string) error
	Remove(ctx context.Context, ref string, force, volumes bool) error
	// ConnectNetwork attaches a container, running or not, to a network;
	// DisconnectNetwork detaches it.
	ConnectNetwork(ctx context.Context, ref, name string, s *network.EndpointSettings) error
	DisconnectNetwork(ctx context.Context, ref, name string) error
	RemoveLink(ctx context.Context, ref, alias string) error
	// Wait registers at once and returns a function that blocks until the condition holds.
	Wait(ctx context.Context, ref string, until container.WaitCondition) (func(context.Context) (container.WaitResponse, error), error)
	List(ctx context.Context, all, size bool) ([]container.Summary, error)
	Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error)
	Top(ctx context.Context, ref, psArgs string) (container.TopResponse, error)
	// Stats returns one sample, without the fields of the previous one. It returns
	// a conflict if the container does not run.
	Stats(ctx context.Context, ref string) (container.StatsResponse, error)
	Logs(ctx context.Context, ref string, q logline.Query) iter.Seq2[logline.Line, error]
	// Attach returns when the process ended, the client detached or ctx ended. It
	// waits for a container that was created and not started yet. It calls
	// Streams.Attached as soon as no byte of output can be missed.
	Attach(ctx context.Context, ref string, s stdio.Streams) error
	Resize(ctx context.Context, ref string, height, width uint) error

	CreateExec(ctx context.Context, ref string, req container.ExecCreateRequest) (id string, err error)
	// StartExec returns at once if detach is set, else when the process ended
	// or the client detached. A size of 0, 0 leaves the terminal as it is.
	StartExec(ctx context.Context, id string, detach bool, height, width uint, s stdio.Streams) error
	// InspectExec returns the detach keys as the text that was requested.
	InspectExec(ctx context.Context, id string) (container.ExecInspectResponse, error)
	ResizeExec(ctx context.Context, id string, height, width uint) error
}

// Volumes is the node's local volumes.
type Volumes interface {
	Create(ctx context.Context, req volume.CreateRequest) (volume.Volume, error)
	List(ctx context.Context, size bool) ([]volume.Volume, error)
	Inspect(ctx context.Context, name string) (volume.Volume, error)
	Remove(ctx context.Context, name string, force bool) error
	// Prune removes the volumes that no container uses and for which keep is false.
	// With named it also removes volumes that a user gave a name.
	Prune(ctx context.Context, named bool, keep func(volume.Volume) bool) (volume.PruneReport, error)
}

// Host describes the machine.
type Host interface {
	Info(ctx context.Context) (system.Info, error)
	Version(ctx context.Context) (system.VersionResponse, error)
}

// TaskLogs reads the log of a task's container, on any node.
type TaskLogs interface {
	TaskLogs(ctx context.Context, task *object.Task, q logline.Query) iter.Seq2[logline.Line, error]
}

// ImageStore describes the node's images.
type ImageStore interface {
	imageapi.Inspector
	List(ctx context.Context) ([]image.Summary, error)
	DiskUsage(ctx context.Context) (image.DiskUsage, error)
}

// BuildCache describes the cache of the node's builder.
type BuildCache interface {
	CacheUsage(ctx context.Context) []build.CacheRecord
}

// ContainerLister lists the node's containers.
type ContainerLister interface {
	List(ctx context.Context, all, size bool) ([]container.Summary, error)
}
