package buildkitapi

import (
	"context"
	"runtime"
	"strings"

	control "github.com/moby/buildkit/api/services/control"
	apitypes "github.com/moby/buildkit/api/types"
	"github.com/moby/buildkit/session/grpchijack"
	"github.com/moby/buildkit/solver/pb"
	"google.golang.org/grpc"
)

// controller implements BuildKit's service Control, by which buildx inspects a builder, begins a build and follows
// its progress. The build itself runs in the calls of [bridge]. The methods for the history of builds are left
// unimplemented, which buildx tolerates.
type controller struct {
	control.UnimplementedControlServer
	*connection
}

func (c *controller) version() *apitypes.BuildkitVersion {
	return &apitypes.BuildkitVersion{Package: "skep", Version: c.Router.Version}
}

func (c *controller) Info(context.Context, *control.InfoRequest) (*control.InfoResponse, error) {
	return &control.InfoResponse{BuildkitVersion: c.version()}, nil
}

// ListWorkers describes the node as a single worker. It leaves out the label for a snapshotter on purpose: buildx
// then builds for one platform, asks for no attestations, and pushes through Docker's API.
func (c *controller) ListWorkers(context.Context, *control.ListWorkersRequest) (*control.ListWorkersResponse, error) {
	return &control.ListWorkersResponse{Record: []*apitypes.WorkerRecord{{
		ID: "skep", BuildkitVersion: c.version(), Platforms: []*pb.Platform{{OS: "linux", Architecture: runtime.GOARCH}},
		Labels: map[string]string{"org.mobyproject.buildkit.worker.moby.host-gateway-ip": gatewayPlaceholder},
	}}}, nil
}

// Solve begins a build, and blocks until the client ends it with LLBBridge.Return. It replies with the image's ID and
// tags.
func (c *controller) Solve(ctx context.Context, req *control.SolveRequest) (*control.SolveResponse, error) {
	b, err := c.begin(req)
	if err != nil {
		return nil, err
	}
	defer close(b.ended)
	if req.GetFrontend() != "" || req.GetDefinition() != nil {
		return nil, unsupported("a client other than buildx or Compose")
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case result := <-b.returned:
		savedNoImage := result.id == "" || len(req.GetExporters()) == 0
		if result.err != nil || savedNoImage {
			return &control.SolveResponse{}, result.err
		}
		tags, err := exportedTags(req)
		return &control.SolveResponse{ExporterResponse: map[string]string{
			"containerimage.digest": result.id, "containerimage.config.digest": result.id, "image.name": strings.Join(tags, ","),
		}}, err
	}
}

// Session serves a session, like the route /session, but tunnelled through a gRPC stream. buildx bake uses it for a
// folder that several targets share.
func (c *controller) Session(stream control.Control_SessionServer) error {
	conn, closed, header := grpchijack.Hijack(stream)
	defer conn.Close()
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	go func() { // ends when conn is closed
		<-closed
		cancel()
	}()
	return c.keepSession(ctx, conn, header)
}

// Status sends a build's progress until it has ended.
func (c *controller) Status(req *control.StatusRequest, stream grpc.ServerStreamingServer[control.StatusResponse]) error {
	b, err := c.build(req.GetRef())
	for err == nil {
		select {
		case update := <-b.updates:
			err = stream.Send(update)
		case <-b.ended:
			if len(b.updates) == 0 { // otherwise send the remaining updates first
				return nil
			}
		case <-stream.Context().Done():
			err = stream.Context().Err()
		}
	}
	return err
}
