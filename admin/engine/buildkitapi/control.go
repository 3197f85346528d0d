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

// controller is BuildKit's service Control. It has no history of builds, which buildx finds out by itself.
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

// ListWorkers has no label for a snapshotter. So buildx asks for one platform and no attestations, and pushes by
// Docker's API.
func (c *controller) ListWorkers(context.Context, *control.ListWorkersRequest) (*control.ListWorkersResponse, error) {
	return &control.ListWorkersResponse{Record: []*apitypes.WorkerRecord{{
		ID: "skep", BuildkitVersion: c.version(), Platforms: []*pb.Platform{{OS: "linux", Architecture: runtime.GOARCH}},
		Labels: map[string]string{"org.mobyproject.buildkit.worker.moby.host-gateway-ip": gatewayPlaceholder},
	}}}, nil
}

// Solve lasts as long as its build, which the client drives by calls of the bridge.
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
	case end := <-b.returned:
		if end.err != nil || end.id == "" || len(req.GetExporters()) == 0 {
			return &control.SolveResponse{}, end.err
		}
		tags, err := exportedTags(req)
		return &control.SolveResponse{ExporterResponse: map[string]string{
			"containerimage.digest": end.id, "containerimage.config.digest": end.id, "image.name": strings.Join(tags, ","),
		}}, err
	}
}

// Session is /session within a call. buildx bake uses it for a folder that several targets share.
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
			if len(b.updates) == 0 {
				return nil
			}
		case <-stream.Context().Done():
			err = stream.Context().Err()
		}
	}
	return err
}
