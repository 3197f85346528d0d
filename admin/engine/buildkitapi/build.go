package buildkitapi

import (
	"context"
	"sync"

	control "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/client/buildid"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// buildx runs one build with several concurrent gRPC calls: Control.Solve has the request, Control.Status streams the
// progress, and the calls of LLBBridge do the work. They arrive in any order, and name the build by a reference that
// the client has chosen. This file has the state through which they meet.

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
	// builds has the builds by their references. They are never removed, because Status may arrive after a build has
	// ended.
	builds map[string]*build
}

// build is the state that the calls of one build share.
type build struct {
	ref string
	// begun is closed when request is set, and ended when Control.Solve has returned.
	begun, ended chan struct{}
	request      *control.SolveRequest
	// updates has the progress that Control.Status has yet to send.
	updates chan *control.StatusResponse
	// returned passes the result from LLBBridge.Return to Control.Solve.
	returned chan outcome
}

// outcome is the result of a build. id is that of the image, and is empty if the client has only asked for the
// capabilities.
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
		return nil, status.Errorf(codes.AlreadyExists, "a build with the reference %.40q already exists", b.ref)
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
