// Package registry is a client of image registries: it reads and writes manifests and blobs,
// and checks credentials.
//
// A manifest is verified against the digest of its request. Blobs are verified by the caller
// that stores them. Plain HTTP is used only for registries on this machine, or where the node
// file allows it.
//
// Mirrors are tried before the registry itself, with their own credentials: a user's never go to a mirror. One that
// fails is not used for the rest of the pull. A mirror has 3 s to accept a connection and 15 s to start its response,
// and an equal share of the time if that is short.
//
// Temporary errors are retried, and an outage is waited out for 10 s. A busy registry can choose the delay
// (Retry-After), up to three times and for at most 30 s. A blob whose transfer is interrupted is resumed with a range
// request.
package registry

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"

	"skep/store/errkind"
)

// Host is the node file's settings of a registry.
type Host struct {
	// Host is the registry as image names write it: docker.io, localhost:5000.
	Host string
	// Mirrors are URLs that are tried before the host, in this order. The settings for
	// certificates apply to them, too, unless they are hosts of the node file themselves.
	Mirrors            []string
	Username, Password string
	// ReadPassword, if not nil, returns the password as it is now. If it fails, Password is used.
	ReadPassword func() (string, error)
	// Helper names the program docker-credential-HELPER, which has the login.
	Helper string
	// Insecure allows plain HTTP and any certificate.
	Insecure bool
	// CA has the trusted authorities; nil means those of the machine.
	CA *x509.CertPool
}

// Config is what a Client is made of.
type Config struct {
	Hosts []Host
	// Transport carries the requests; nil means one of its own.
	Transport http.RoundTripper
	// Stored returns the verified manifest with a digest if the node has it, and else nil. It may be nil.
	Stored func(digest.Digest) []byte
}

// Client is a client of all registries. It is safe for concurrent use.
type Client struct {
	config Config
	hosts  map[string]Host
	seen   seenManifests

	mu sync.Mutex
	// bases are the transports below the handshake, guarded by mu.
	bases map[transportKey]http.RoundTripper
}

// transportKey is a registry or a mirror, and the host whose settings apply.
type transportKey struct {
	registry, settings string
	mirror             bool
}

// New returns a client.
func New(c Config) *Client {
	hosts := map[string]Host{}
	for _, h := range c.Hosts {
		hosts[h.Host] = h
	}
	return &Client{config: c, hosts: hosts, bases: map[transportKey]http.RoundTripper{}}
}

// Configured reports whether the node file has settings for a registry.
func (c *Client) Configured(host string) bool {
	_, ok := c.hosts[host]
	return ok
}

// base returns the transport to a registry. It keeps connections between pulls.
func (c *Client) base(p transportKey) http.RoundTripper {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.bases[p]; t != nil {
		return t
	}
	h, known := c.hosts[p.settings]
	next := c.config.Transport
	if next == nil {
		next = connections(h, p.mirror)
	}
	next = &guard{next: freshBody{&busyRetrier{next: next}}, insecure: h.Insecure}
	t := transport.NewUserAgent(&realms{next: next, registry: p.registry, known: known}, "skep")
	c.bases[p] = t
	return t
}

// Repository is one repository of a registry, and of its mirrors.
type Repository struct {
	named     reference.Named
	endpoints []*endpoint
	stored    func(digest.Digest) []byte
	seen      *seenManifests
}

// endpoint is a repository on one host: the registry's or a mirror's.
type endpoint struct {
	registry name.Registry
	path     string
	auth     authn.Authenticator
	spare    authn.Authenticator // tried if auth is refused; may be nil
	base     http.RoundTripper
	scopes   []string

	// gone is set when a mirror has failed: it is not used for the rest of the pull.
	gone atomic.Bool
	// challenge is set once, if the registry asks for a token after its [handshake].
	challenge atomic.Pointer[string]
	// hasResponded is set by the first connection.
	hasResponded atomic.Bool
	// renewAt is when the client's token is about to expire, or nil if it has none.
	renewAt atomic.Pointer[time.Time]

	mu     sync.Mutex
	client *http.Client // nil until connected
	met    *string      // the challenge that was known when client was made
}

// Pull returns the repository of named, to read from. auth has the user's credentials; nil or
// empty ones mean those of the node file, which are also tried if the user's are refused.
func (c *Client) Pull(named reference.Named, auth *registry.AuthConfig) (*Repository, error) {
	r := &Repository{named: named, seen: &c.seen, stored: c.config.Stored}
	for _, m := range c.hosts[reference.Domain(named)].Mirrors {
		e, err := c.mirror(m, named)
		if err != nil {
			return nil, err
		}
		r.endpoints = append(r.endpoints, e)
	}
	origin, err := c.origin(named, auth, transport.PullScope)
	if err != nil {
		return nil, err
	}
	if host := reference.Domain(named); hasLogin(auth) && c.hosts[host].hasLogin() {
		origin.spare = c.credentials(host, nil)
	}
	r.endpoints = append(r.endpoints, origin)
	return r, nil
}

// Push returns the repository of named, to write to. from has the paths of repositories of the
// same registry from which blobs may be mounted.
func (c *Client) Push(named reference.Named, auth *registry.AuthConfig, from ...string) (*Repository, error) {
	e, err := c.origin(named, auth, transport.PushScope)
	if err != nil {
		return nil, err
	}
	for _, f := range from {
		e.scopes = append(e.scopes, scope(f, transport.PullScope))
	}
	return &Repository{named: named, seen: &c.seen, endpoints: []*endpoint{e}}, nil
}

func scope(repository, action string) string { return "repository:" + repository + ":" + action }

func (c *Client) origin(named reference.Named, auth *registry.AuthConfig, action string) (*endpoint, error) {
	host := reference.Domain(named)
	reg, err := c.registry(host, c.hosts[host].Insecure)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	return &endpoint{
		registry: reg, path: reference.Path(named), auth: c.credentials(host, auth),
		base:   c.base(transportKey{registry: reg.RegistryStr(), settings: host}),
		scopes: []string{scope(reference.Path(named), action)},
	}, nil
}

func (c *Client) registry(host string, plain bool) (name.Registry, error) {
	if plain || loopback((&url.URL{Host: host}).Hostname()) {
		return name.NewRegistry(host, name.Insecure)
	}
	return name.NewRegistry(host)
}

func (c *Client) mirror(mirror string, named reference.Named) (*endpoint, error) {
	u, err := url.Parse(mirror)
	if err != nil || u.Host == "" || (u.Scheme != "https" && u.Scheme != "http") {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "mirror %q is not an http or https URL", mirror)
	}
	reg, err := c.registry(u.Host, u.Scheme == "http")
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "mirror %q: %v", mirror, err)
	}
	settings := u.Host
	if _, own := c.hosts[settings]; !own {
		settings = reference.Domain(named)
	}
	p := path.Join(strings.Trim(u.Path, "/"), reference.Path(named))
	return &endpoint{
		registry: reg, path: p, auth: c.credentials(u.Host, nil),
		base:   c.base(transportKey{registry: reg.RegistryStr(), settings: settings, mirror: true}),
		scopes: []string{scope(p, transport.PullScope)},
	}, nil
}

// connect finds out the scheme and the kind of credentials: once, and again after a challenge or for a new token.
func (e *endpoint) connect(ctx context.Context) (*http.Client, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	challenge := e.challenge.Load()
	if e.client != nil && e.met == challenge && !e.tokenExpires() {
		return e.client, nil
	}
	var next http.RoundTripper = &tokenWatcher{next: e.base, renewAt: &e.renewAt}
	if e.path != "" { // a login has no repository, and depends on the true response
		next = &handshake{next: next, host: e.registry.RegistryStr(), late: &e.challenge}
	}
	rt, err := transport.NewWithContext(ctx, e.registry, e.auth, next, e.scopes)
	if len(e.scopes) > 1 && denied(err) {
		// Some token servers refuse all scopes if they refuse one.
		e.scopes = e.scopes[:1]
		rt, err = transport.NewWithContext(ctx, e.registry, e.auth, next, e.scopes)
	}
	if err != nil {
		return nil, err
	}
	e.client, e.met = &http.Client{Transport: rt}, challenge
	e.hasResponded.Store(true)
	return e.client, nil
}

// reconnect connects again, without the scopes of other repositories.
func (e *endpoint) reconnect(ctx context.Context) (*http.Client, error) {
	e.mu.Lock()
	if len(e.scopes) > 1 {
		e.scopes, e.client = e.scopes[:1], nil
	}
	e.mu.Unlock()
	return e.connect(ctx)
}

// mounts reports whether blobs of other repositories may be mounted.
func (e *endpoint) mounts() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.scopes) > 1
}

// url returns the address of a resource in the repository.
func (e *endpoint) url(elem ...string) *url.URL {
	return &url.URL{
		Scheme: e.registry.Scheme(),
		Host:   e.registry.RegistryStr(),
		Path:   "/v2/" + e.path + "/" + strings.Join(elem, "/"),
	}
}

// Login checks credentials with the registry that they name.
func (c *Client) Login(ctx context.Context, auth registry.AuthConfig) (registry.AuthResponse, error) {
	host := auth.ServerAddress
	if _, rest, ok := strings.Cut(host, "://"); ok {
		host = rest
	}
	host, _, _ = strings.Cut(host, "/")
	if host == "" || host == "index.docker.io" || host == "registry-1.docker.io" {
		host = "docker.io"
	}
	reg, err := c.registry(host, c.hosts[host].Insecure)
	if err != nil {
		return registry.AuthResponse{}, errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	e := &endpoint{registry: reg, auth: c.credentials(host, &auth), base: c.base(transportKey{registry: reg.RegistryStr(), settings: host})}
	client, err := e.connect(ctx)
	if err != nil {
		if denied(err) {
			return registry.AuthResponse{}, errkind.Errorf(errdefs.ErrUnauthenticated,
				"Get \"%s://%s/v2/\": %s", reg.Scheme(), reg.RegistryStr(), reason(err, "unauthorized: incorrect username or password"))
		}
		return registry.AuthResponse{}, fmt.Errorf("log in to %s: %w", host, err)
	}
	u := &url.URL{Scheme: reg.Scheme(), Host: reg.RegistryStr(), Path: "/v2/"}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return registry.AuthResponse{}, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return registry.AuthResponse{}, fmt.Errorf("log in to %s: %w", host, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return registry.AuthResponse{}, errkind.Errorf(errdefs.ErrUnauthenticated,
			"login attempt to %s failed with status: %s", u, resp.Status)
	}
	return registry.AuthResponse{Status: "Login Succeeded"}, nil
}
