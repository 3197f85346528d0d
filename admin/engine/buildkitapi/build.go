package buildkitapi

import (
	"context"
	"sync"

	control "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/client/buildid"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// maxBuilds limits the builds of one connection. buildx bake makes one for each target.
	maxBuilds = 1000
	// maxUnsent is the number of updates that wait for the client. A build waits if there are more.
	maxUnsent = 256
)

// connection is one client's connection to /grpc.
type connection struct {
	*API

	mu sync.Mutex
	// builds are by the reference that the client has chosen. They stay, because Status may come after the end.
	builds map[string]*build
}

// build is what the calls of one build share.
type build struct {
	ref string
	// begun is closed when request is set, and ended when Control.Solve has returned.
	begun, ended chan struct{}
	request      *control.SolveRequest
	updates      chan *control.StatusResponse
	// returned gets the client's verdict.
	returned chan outcome
}

// outcome has the ID of the image, which is empty if the client has only asked what the builder can do.
type outcome struct {
	id  string
	err error
}

// build returns the build of a reference. Its calls come in any order, so the first one makes it.
func (c *connection) build(ref string) (*build, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.builds[ref]; b != nil {
		return b, nil
	}
	if len(c.builds) >= maxBuilds {
		return nil, status.Errorf(codes.ResourceExhausted, "one command can have at most %d builds", maxBuilds)
	}
	c.builds[ref] = &build{
		ref: ref, begun: make(chan struct{}), ended: make(chan struct{}),
		updates: make(chan *control.StatusResponse, maxUnsent), returned: make(chan outcome, 1),
	}
	return c.builds[ref], nil
}

// begin gives a build its request.
func (c *connection) begin(req *control.SolveRequest) (*build, error) {
	b, err := c.build(req.GetRef())
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.request != nil {
		return nil, status.Errorf(codes.AlreadyExists, "the build %.40q exists", b.ref)
	}
	b.request = req
	close(b.begun)
	return b, nil
}

// buildOf waits for the request of the build to which a call of the bridge belongs.
func (c *connection) buildOf(ctx context.Context) (*build, error) {
	b, err := c.build(buildid.FromIncomingContext(ctx))
	if err != nil {
		return nil, err
	}
	select {
	case <-b.begun:
		return b, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
