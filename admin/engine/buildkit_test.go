package engine_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	control "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/client/buildid"
	gateway "github.com/moby/buildkit/frontend/gateway/pb"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/filesync"
	"github.com/moby/buildkit/session/secrets"
	"github.com/moby/moby/client"
	"github.com/tonistiigi/fsutil"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"skep/admin"
	"skep/admin/engine"
	"skep/exec/buildspec"
	"skep/store/needs"
)

// askingBuilder answers with what it gets from the client of a session.
type askingBuilder struct {
	echoBuilder
	dir string
}

func (b askingBuilder) Build(ctx context.Context, req buildspec.Build, progress func(buildspec.Event)) (string, error) {
	c := req.Session.Client
	secret, noSecret := c.Secret(ctx, "word")
	err := c.Fetch(ctx, buildspec.Fetch{Folder: req.Session.Context, Paths: []string{"größe*"}, Ignored: []string{"*.log"}, Dir: b.dir})
	names, _ := filepath.Glob(b.dir + "/*")
	progress(buildspec.Event{Kind: buildspec.StepBegan, Text: "RUN \xff", Step: 1, Steps: 1})
	progress(buildspec.Event{Kind: buildspec.Stdout, Text: fmt.Sprintf("%s %s %+v %+v", secret, strings.ReplaceAll(fmt.Sprint(names), b.dir, ""), req, *req.Session)})
	return "sha256:made", errors.Join(err, noSecret)
}

// buildAsBuildx makes the calls of one build, and returns all that the node has said.
func buildAsBuildx(t *testing.T, n *node, exporter *control.Exporter, options map[string]string) string {
	t.Helper()
	docker, err := client.New(client.WithHost("unix://" + n.socket))
	if err != nil {
		t.Fatal(err)
	}
	defer docker.Close()
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return docker.DialHijack(ctx, "/grpc", "h2c", nil)
	}
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(buildid.AppendToOutgoingContext(t.Context(), "ref"))
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	s := newSession(t)
	calls.Go(func() {
		_ = s.Run(ctx, func(ctx context.Context, proto string, meta map[string][]string) (net.Conn, error) {
			return docker.DialHijack(ctx, "/session", proto, meta)
		})
	})
	ended := make(chan *control.SolveResponse, 1)
	calls.Go(func() {
		reply, _ := control.NewControlClient(conn).Solve(ctx, &control.SolveRequest{Ref: "ref", Session: s.ID(), Exporters: []*control.Exporter{exporter}})
		ended <- reply
	})
	built, err := gateway.NewLLBBridgeClient(conn).Solve(ctx, &gateway.SolveRequest{Frontend: "dockerfile.v0", FrontendOpt: options})
	if err != nil {
		return err.Error()
	}
	if _, err = gateway.NewLLBBridgeClient(conn).Return(ctx, &gateway.ReturnRequest{Result: built.GetResult()}); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint((<-ended).GetExporterResponse()) + progressOf(ctx, t, conn)
}

type oneSecret struct{}

func (s oneSecret) Register(server *grpc.Server) { secrets.RegisterSecretsServer(server, s) }

func (oneSecret) GetSecret(context.Context, *secrets.GetSecretRequest) (*secrets.GetSecretResponse, error) {
	return &secrets.GetSecretResponse{Data: []byte("hidden")}, nil
}

func newSession(t *testing.T) *session.Session {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"größe", "größe.log", "unused"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	files, noFiles := fsutil.NewFS(dir)
	s, err := session.NewSession(t.Context(), "app")
	if err = errors.Join(err, noFiles); err != nil {
		t.Fatal(err)
	}
	s.Allow(filesync.NewFSSyncProvider(filesync.StaticDirSource{"context": files}))
	s.Allow(oneSecret{})
	return s
}

func progressOf(ctx context.Context, t *testing.T, conn *grpc.ClientConn) (text string) {
	t.Helper()
	stream, err := control.NewControlClient(conn).Status(ctx, &control.StatusRequest{Ref: "ref"})
	for err == nil {
		var update *control.StatusResponse
		update, err = stream.Recv()
		for _, line := range update.GetLogs() {
			text += string(line.GetMsg())
		}
		for _, warning := range update.GetWarnings() {
			text += string(warning.GetShort())
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Error(err)
	}
	return text
}

func TestBuildx_EveryOptionIsPassedOnOrRefused(t *testing.T) {
	needs.Root(t) // the files become root's
	withBuilder := func(c *engine.Config) { c.Builder = askingBuilder{dir: t.TempDir()} }
	// The session of a refused build may arrive late, so a node's role cannot change between two builds.
	asAdmin, asOperator := newNodeWith(t, withBuilder), newNodeWith(t, withBuilder)
	asAdmin.role, asOperator.role = admin.Admin, admin.Operator
	for _, tt := range []struct {
		option, exporter string
		operator         bool
		want             string
	}{
		{want: "containerimage.digest:sha256:made image.name:app:latest]hidden [/größe] "},
		{option: "target=t", want: "Target:t"},
		{option: "filename=f", want: "Dockerfile:f"},
		{option: "label:a=1", want: "Labels:map[a:1]"},
		{option: "no-cache=", want: "NoCache:true"},
		{option: "no-cache=a,b", want: "NoCacheStages:[a b]"},
		{option: "image-resolve-mode=pull", want: "Pull:true"},
		{option: "add-hosts=a=100::1,b=::1", want: "ExtraHosts:[a:host-gateway b:::1]"},
		{option: "shm-size=7", want: "ShmSize:7"},
		{option: "ulimit=nofile=1:2", want: "nofile=1:2"},
		{option: "context:lib=local:_lib", want: "Folders:map[lib:_lib]"},
		{option: "force-network-mode=host", want: "NetworkMode:host"},
		{option: "attest:provenance=mode=min,inline-only=true", want: "sha256:made"},
		{option: "of-a-later-buildx=1", want: `"of-a-later-buildx" of buildx has no effect`},

		{option: "force-network-mode=host", operator: true, want: "access denied"},
		{option: "cgroup-parent=x", operator: true, want: "access denied"},
		{option: "shm-size=much", want: "invalid shm-size"},
		{option: "build-arg:constraint:node==w1", want: "use 'skep build'"},
		{option: "attest:sbom=", want: "an attestation of the type sbom is not supported"},
		{option: "frontend.caps=of.a.later.buildx+forward", want: "the capability of.a.later.buildx"},
		{option: "requestid=frontend.lint", want: "--check or --call is not supported"},
		{option: "context:lib=oci-layout://store", want: "oci-layout:// as the context lib"},
		{exporter: "local", want: "--output type=local is not supported by the node's builder. To get all BuildKit features"},
	} {
		n := asAdmin
		if tt.operator {
			n = asOperator
		}
		options := map[string]string{}
		if key, value, ok := strings.Cut(tt.option, "="); ok {
			options[key] = value
		}
		exporter := &control.Exporter{Type: cmp.Or(tt.exporter, "moby"), Attrs: map[string]string{"name": "app,app:latest"}}
		if got := buildAsBuildx(t, n, exporter, options); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
