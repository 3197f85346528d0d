package registry

import (
	"context"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/moby/moby/api/types/registry"
)

// loginTime is how long one pull or push uses the node's login before it reads it again.
const loginTime = time.Minute

// credentials returns the user's, or else the node file's.
func (c *Client) credentials(host string, auth *registry.AuthConfig) authn.Authenticator {
	if hasLogin(auth) {
		return authn.FromConfig(authn.AuthConfig{
			Username: auth.Username, Password: auth.Password, Auth: auth.Auth,
			IdentityToken: auth.IdentityToken, RegistryToken: auth.RegistryToken,
		})
	}
	if h := c.hosts[host]; h.hasLogin() {
		return &nodeLogin{host: h}
	}
	return authn.Anonymous
}

func hasLogin(auth *registry.AuthConfig) bool {
	return auth != nil && (auth.Username != "" || auth.Auth != "" || auth.IdentityToken != "" || auth.RegistryToken != "")
}

func (h Host) hasLogin() bool { return h.Username != "" || h.Helper != "" }

// login returns the credentials that the node has now.
func (h Host) login(ctx context.Context) (*authn.AuthConfig, error) {
	if h.Helper != "" {
		return askHelper(ctx, h.Helper, h.Host)
	}
	if h.ReadPassword != nil {
		if password, err := h.ReadPassword(); err == nil && password != "" { // a file is empty while it is rewritten
			h.Password = password
		}
	}
	if h.Password == "" {
		return &authn.AuthConfig{}, nil
	}
	return &authn.AuthConfig{Username: h.Username, Password: h.Password}, nil
}

// nodeLogin is the node's login for one pull or push. The library asks for it at every request.
type nodeLogin struct {
	host Host

	mu   sync.Mutex
	read time.Time         // guarded by mu
	last *authn.AuthConfig // guarded by mu
}

func (l *nodeLogin) Authorization() (*authn.AuthConfig, error) {
	return l.AuthorizationContext(context.Background()) //nolint:forbidigo // the interface has none; the library calls the method below
}

func (l *nodeLogin) AuthorizationContext(ctx context.Context) (*authn.AuthConfig, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil || time.Since(l.read) > loginTime {
		now, err := l.host.login(ctx)
		if err != nil {
			return nil, err
		}
		l.last, l.read = now, time.Now()
	}
	return l.last, nil
}

// useSpare replaces the user's credentials by the node's, and reports whether there were any.
// The login that a service has stored may have expired.
func (e *endpoint) useSpare() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.spare == nil {
		return false
	}
	e.auth, e.spare, e.client = e.spare, nil, nil
	return true
}
