package engine

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/logline"
	"skep/exec/stdio"
	"skep/store"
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

// Images is the node's image store. Its methods call progress from one goroutine at
// a time. They also return an error that they reported as progress.
type Images interface {
	Pull(ctx context.Context, ref, platform string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error
	Push(ctx context.Context, ref string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error
	// Tags returns the tags that a repository has in its registry.
	Tags(ctx context.Context, repository string, auth *registry.AuthConfig) ([]string, error)
	Search(ctx context.Context, term string, limit int, auth *registry.AuthConfig) ([]registry.SearchResult, error)
	// Load leaves out images for other platforms than only, if any are given.
	Load(ctx context.Context, archive io.Reader, progress func(jsonstream.Message), only ...ocispec.Platform) error
	Save(ctx context.Context, refs []string, w io.Writer) error
	Tag(ctx context.Context, ref, target string) error
	List(ctx context.Context) ([]image.Summary, error)
	Inspect(ctx context.Context, ref string) (image.InspectResponse, error)
	History(ctx context.Context, ref string) ([]image.HistoryResponseItem, error)
	Remove(ctx context.Context, ref string, force, prune bool) ([]image.DeleteResponse, error)
	// Prune removes the images that no container uses and for which keep is false.
	// With dangling it removes only images without a name.
	Prune(ctx context.Context, dangling bool, keep func(image.Summary) bool) (image.PruneReport, error)
	// Distribution returns the image that a name means for a service.
	Distribution(ctx context.Context, ref string, auth *registry.AuthConfig) (registry.DistributionInspect, error)
	Login(ctx context.Context, auth registry.AuthConfig) (registry.AuthResponse, error)
	// DiskUsage returns the size of all layers in bytes, each counted once.
	DiskUsage(ctx context.Context) (int64, error)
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

// Networks is the node's local networks, and its part of the swarm's.
type Networks interface {
	List(ctx context.Context) ([]network.Inspect, error)
	// Check tests a network of the swarm, given by ID or name, on this node. It
	// changes nothing and takes a few seconds at most.
	Check(ctx context.Context, network string) (object.NodeCheck, error)
	Health(ctx context.Context) object.NetworkHealth
}

// Swarm is the node's membership. Its errors carry the texts of Swarm.
type Swarm interface {
	Init(ctx context.Context, req swarm.InitRequest) (nodeID string, err error)
	Join(ctx context.Context, req swarm.JoinRequest) error
	Leave(ctx context.Context, force bool) error
	// Info returns what every node has of its swarm. The API adds the cluster and
	// the number of nodes.
	Info(ctx context.Context) swarm.Info
	// Store returns the replicated state. Its snapshot has every change that was
	// acknowledged before the call. If this node is not a manager, the error is of
	// the kind unavailable, with Docker's text.
	Store(ctx context.Context) (store.Proposer, error)
	// ReachCA checks that an external CA of cfg for the certificate root issues
	// what the swarm needs: with follows, also a cross-signed successor root. A CA
	// that cfg names for no root belongs to current. which is the word for root in
	// Docker's error text; it is empty if the swarm has the CA's key itself, and
	// then no external CA needs to answer.
	ReachCA(ctx context.Context, cfg swarm.CAConfig, root, current []byte, which string, follows bool) error
	// AuthorityProblem returns why an external CA does not issue what the swarm
	// needs. It is empty if there is no problem.
	AuthorityProblem() string
	// Replica returns this manager's own copy of the state, which may be old.
	Replica() (*store.Snapshot, error)
}

// TaskLogs reads the log of a task's container, on any node.
type TaskLogs interface {
	TaskLogs(ctx context.Context, task *object.Task, q logline.Query) iter.Seq2[logline.Line, error]
}

// Host describes the machine.
type Host interface {
	Info(ctx context.Context) (system.Info, error)
	Version(ctx context.Context) (system.VersionResponse, error)
}
