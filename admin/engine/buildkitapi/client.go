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
)

// sessionWait is how long after its build a session may connect. Over ssh that is a login of its own.
const sessionWait = time.Minute

// client calls buildx through the session of a build.
type client struct {
	sessions *session.Manager
	id       string
	// options are those of the front end.
	options  map[string]string
	progress *progress
	// repository is the name of the image without its tag. It may be empty.
	repository string
}

func (c *client) session(ctx context.Context, id string) (session.Caller, error) {
	waiting, cancel := context.WithTimeout(ctx, sessionWait)
	defer cancel()
	s, err := c.sessions.Get(waiting, ofCaller(ctx, id), false)
	if err != nil {
		return nil, fmt.Errorf("wait for the client at /session: %w", err)
	}
	return s, nil
}

// sessionWith returns the session that has a folder. Targets that share a folder have one more for it.
func (c *client) sessionWith(ctx context.Context, folder string) (session.Caller, error) {
	return c.session(ctx, cmp.Or(c.options["local-sessionid:"+folder], c.id))
}

func (c *client) Key(ctx context.Context, folder string) (string, error) {
	s, err := c.sessionWith(ctx, folder)
	if err != nil {
		return "", err
	}
	// The client's own key has only the last name of the folder's path, which many projects share.
	return ofCaller(ctx, strings.Join([]string{c.repository, folder, cmp.Or(c.options["sharedkey:localdir:"+folder], s.SharedKey())}, "\x00")), nil
}

func (c *client) Secret(ctx context.Context, id string) ([]byte, error) {
	s, err := c.session(ctx, c.id)
	if err != nil {
		return nil, err
	}
	data, err := secrets.GetSecret(ctx, s, id)
	switch {
	case errors.Is(err, secrets.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("get the secret %s: %w", id, err)
	}
	return append([]byte{}, data...), nil // an empty secret is one
}

func (c *client) Login(ctx context.Context, domain string) (*registry.AuthConfig, error) {
	s, err := c.session(ctx, c.id)
	if err != nil {
		return nil, err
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

func (c *client) HasAgent(ctx context.Context, id string) bool {
	s, err := c.session(ctx, c.id)
	return err == nil && sshforward.CheckSSHID(ctx, s, id) == nil
}

// download returns what the client offers at a URL of its session.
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
