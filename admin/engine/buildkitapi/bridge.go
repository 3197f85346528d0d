package buildkitapi

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	gateway "github.com/moby/buildkit/frontend/gateway/pb"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/buildkit/util/apicaps"
	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/go-digest"
	"google.golang.org/grpc/status"

	"skep/admin"
	"skep/exec/buildspec"
	"skep/store/errkind"
)

// bridge implements BuildKit's service LLBBridge, by which buildx drives a build: Ping asks for the capabilities,
// Solve runs the Dockerfile, and Return hands the result to the Control.Solve call that began the build. The node's
// builder is not BuildKit, and has no solver for build graphs (LLB), so only requests for a Dockerfile are accepted.
type bridge struct {
	gateway.UnimplementedLLBBridgeServer
	*connection
}

func unsupported(what string) error {
	return errkind.Errorf(errdefs.ErrNotImplemented, "%s is not supported by the node's builder. %s", what, buildspec.UseBuildKit)
}

func enabled(ids ...apicaps.CapID) (caps []*apicaps.PBCap) {
	for _, id := range ids {
		caps = append(caps, &apicaps.PBCap{ID: string(id), Enabled: true})
	}
	return caps
}

// disabled returns the LLB capabilities that buildx needs to inspect a remote context by itself, marked as disabled.
// buildx shows the given reason in its error, so the user learns what is unsupported.
func disabled() (caps []*apicaps.PBCap) {
	reason := unsupported("a context that is a URL or a Git repository").Error()
	for _, c := range pb.Caps.All() {
		if slices.ContainsFunc([]string{"source.http", "source.git", "file.", "constraints", "platform", "meta."}, func(prefix string) bool {
			return strings.HasPrefix(c.GetID(), prefix)
		}) {
			caps = append(caps, &apicaps.PBCap{ID: c.GetID(), DisabledReasonMsg: reason})
		}
	}
	return caps
}

// Ping names the capabilities. buildx refuses or leaves out what needs any other.
func (*bridge) Ping(context.Context, *gateway.PingRequest) (*gateway.PongResponse, error) {
	return &gateway.PongResponse{
		FrontendAPICaps: enabled(gateway.CapSolveBase, gateway.CapReturnResult, gateway.CapReturnMap, gateway.CapImportCaches,
			gateway.CapProtoRefArray, gateway.CapReferenceOutput, gateway.CapFrontendInputs, gateway.CapGatewayEvaluate, gateway.CapGatewayEvaluateSolve),
		LLBCaps: append(enabled(pb.CapGCFreeSpaceFilter, pb.CapMultipleExporters), disabled()...),
	}, nil
}

// Solve runs the whole build and saves the image. In BuildKit it only plans, and the image is exported after Return.
func (g *bridge) Solve(ctx context.Context, call *gateway.SolveRequest) (*gateway.SolveResponse, error) {
	b, err := g.buildOf(ctx)
	if err != nil {
		return nil, err
	}
	report := newProgress(b, ctx.Done())
	buildx := &client{sessions: g.manager(), id: b.request.GetSession(), options: call.GetFrontendOpt(), progress: report}
	req, err := newRequest(b.request, call, buildx)
	if err != nil {
		return nil, err
	}
	req.complete(ctx, buildx)
	// The steps of RUN are containers, so their options need the same rights.
	if err = g.Guard.AllowContainer(ctx, container.CreateRequest{HostConfig: &req.Host}); err != nil {
		return nil, err
	}
	if err = admin.RecordCall(ctx, "build", strings.Join(req.Tags, " ")); err != nil {
		return nil, err
	}
	for _, text := range req.warnings {
		report.event(buildspec.Event{Kind: buildspec.Warning, Text: text})
	}
	id, err := g.Builder.Build(ctx, req.Build, report.event)
	report.endStep(err)
	if err != nil {
		return nil, err
	}
	if !req.Session.Unsaved {
		report.saved(id, req.Tags)
	}
	definition, err := definitionOf(id)
	return &gateway.SolveResponse{Result: &gateway.Result{Result: &gateway.Result_Ref{Ref: &gateway.Ref{Id: id, Def: definition}}}}, err
}

// Evaluate has nothing left to do after Solve.
func (*bridge) Evaluate(context.Context, *gateway.EvaluateRequest) (*gateway.EvaluateResponse, error) {
	return &gateway.EvaluateResponse{}, nil
}

// Return passes the client's result or error to the waiting Control.Solve, which ends the build.
func (g *bridge) Return(ctx context.Context, call *gateway.ReturnRequest) (*gateway.ReturnResponse, error) {
	b, err := g.buildOf(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case b.returned <- outcome{id: call.GetResult().GetRef().GetId(), err: status.ErrorProto(call.GetError())}:
		return &gateway.ReturnResponse{}, nil
	default:
		return nil, errors.New("the client has already sent the result of this build")
	}
}

// resultScheme marks the source that stands for the result of a build.
const resultScheme = "skep-result://"

// definitionOf returns a placeholder LLB graph, whose only source names the built image. buildx bake passes a
// target's graph on to the targets that use it as a context, and [resultIn] then recovers the image's ID.
func definitionOf(id string) (*pb.Definition, error) {
	source, err := (&pb.Op{Op: &pb.Op_Source{Source: &pb.SourceOp{Identifier: resultScheme + id}}}).MarshalVT()
	if err != nil {
		return nil, err
	}
	// By LLB's convention, the last operation only points to the result.
	end, err := (&pb.Op{Inputs: []*pb.Input{{Digest: digest.FromBytes(source).String()}}}).MarshalVT()
	metadata := map[string]*pb.OpMetadata{digest.FromBytes(source).String(): {}} // a graph without any counts as empty
	return &pb.Definition{Def: [][]byte{source, end}, Metadata: metadata}, err
}

// resultIn is the reverse of definitionOf.
func resultIn(d *pb.Definition) (id string, ok bool) {
	var source pb.Op
	if len(d.GetDef()) != 2 || source.UnmarshalVT(d.GetDef()[0]) != nil {
		return "", false
	}
	return strings.CutPrefix(source.GetSource().GetIdentifier(), resultScheme)
}
