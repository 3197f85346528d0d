package buildkitapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/auth"
	"github.com/moby/buildkit/session/secrets"
	"github.com/moby/buildkit/session/sshforward"
	"github.com/moby/buildkit/session/upload"
	"github.com/moby/moby/api/types/registry"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/exec/buildspec"
)

// sessionWait is how long a build waits for the client's session to connect. Over ssh that needs a login of its own.
const sessionWait = time.Minute

// client implements [buildspec.Client]: it gets the files, secrets and registry logins of a build from buildx on the
// user's machine. It calls buildx through a session, a second connection on which buildx is the gRPC server.
type client struct {
	sessions *session.Manager
	// id names the build's session.
	id string
	// options are the build's options for the Dockerfile front end.
	options  map[string]string
	progress *progress
	// repository is the name of the image without its tag. It may be empty.
	repository string
	// optional is set if the build goes on without the session, and then has no secrets or logins from it.
	optional bool
}

// Client returns the client of a session for POST /build, which has its files in the request. The session of dockerode
// answers no health checks, so it may end before the build.
func (a *API) Client(id string) buildspec.Client {
	return &client{sessions: a.manager(), id: id, optional: true}
}

func (c *client) unlessOptional(err error) error {
	if c.optional {
		return nil
	}
	return err
}

// session waits for the caller's session with the given ID.
func (c *client) session(ctx context.Context, id string) (session.Caller, error) {
	wait := sessionWait
	if c.optional {
		wait = 2 * time.Second
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	s, err := c.sessions.Get(waiting, ofCaller(ctx, id), false)
	if err != nil {
		return nil, fmt.Errorf("wait for the build client to connect to /session: %w", err)
	}
	return s, nil
}

// sessionWith returns the session that serves a folder. That is the build's own, unless several targets of buildx
// bake share the folder through a separate session.
func (c *client) sessionWith(ctx context.Context, folder string) (session.Caller, error) {
	return c.session(ctx, cmp.Or(c.options["local-sessionid:"+folder], c.id))
}

// Key identifies a folder of the client across builds, so that the builder can reuse its copy and fetch only the
// changes.
func (c *client) Key(ctx context.Context, folder string) (string, error) {
	s, err := c.sessionWith(ctx, folder)
	if err != nil {
		return "", err
	}
	// The key from buildx has only the last element of the folder's path, which many projects share. So add the
	// image's name.
	return ofCaller(ctx, strings.Join([]string{c.repository, folder, cmp.Or(c.options["sharedkey:localdir:"+folder], s.SharedKey())}, "\x00")), nil
}

// Secret returns the data of a build secret, or nil if the client has none with that ID.
func (c *client) Secret(ctx context.Context, id string) ([]byte, error) {
	s, err := c.session(ctx, c.id)
	if err != nil {
		return nil, c.unlessOptional(err)
	}
	data, err := secrets.GetSecret(ctx, s, id)
	switch {
	case errors.Is(err, secrets.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("get the secret %s: %w", id, err)
	}
	return append([]byte{}, data...), nil // not nil, because an empty secret exists
}

// Login returns the user's credentials for a registry, or nil if there are none.
func (c *client) Login(ctx context.Context, domain string) (*registry.AuthConfig, error) {
	s, err := c.session(ctx, c.id)
	if err != nil {
		return nil, c.unlessOptional(err)
	}
	host := domain
	if domain == "docker.io" {
		host = "registry-1.docker.io"
	}
	got, err := auth.NewAuthClient(s.Conn()).Credentials(ctx, &auth.CredentialsRequest{Host: host})
	switch {
	case err != nil && status.Code(err) != codes.Unimplemented:
		return nil, fmt.Errorf("get the login for %s: %w", domain, err)
	case got.GetSecret() == "":
		return nil, nil //nolint:nilnil // as buildspec.Client says
	case got.GetUsername() == "":
		return &registry.AuthConfig{ServerAddress: domain, IdentityToken: got.GetSecret()}, nil
	}
	return &registry.AuthConfig{ServerAddress: domain, Username: got.GetUsername(), Password: got.GetSecret()}, nil
}

// HasAgent reports whether the client forwards an SSH agent with the given ID.
func (c *client) HasAgent(ctx context.Context, id string) bool {
	s, err := c.session(ctx, c.id)
	return err == nil && sshforward.CheckSSHID(ctx, s, id) == nil
}

// download streams a file that the client offers at a URL of its session, such as a context from its standard input.
func (c *client) download(ctx context.Context, address string) io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(c.copyUpload(ctx, address, w)) }() // ends with the reader, or with ctx
	return r
}

func (c *client) copyUpload(ctx context.Context, address string, to io.Writer) error {
	at, err := url.Parse(address)
	if err != nil {
		return err
	}
	s, err := c.session(ctx, c.id)
	if err != nil {
		return err
	}
	offered, err := upload.New(ctx, s, at)
	if err == nil {
		_, err = offered.WriteTo(to)
	}
	return err
}
