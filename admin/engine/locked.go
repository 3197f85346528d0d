package engine

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/common"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/hostapi"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/skepapi"
	"skep/admin/engine/swarmapi"
	"skep/admin/swarmadmin"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
)

// textLocked is the error for everything that a locked node does not serve.
const textLocked = `Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.`

// LockedConfig holds what the API of a locked node uses.
type LockedConfig struct {
	Host hostapi.Host
	// State is the node's state in its swarm: locked, or pending after unlocking.
	State func() swarm.LocalNodeState
	// Unlock tries a key. It returns when the node has rejoined its swarm. A
	// wrong key is an error of the kind unauthenticated, too many attempts one of
	// the kind resource exhausted.
	Unlock func(ctx context.Context, key seal.Secret) error
	// TryKey is Unlock for Skep's own route.
	TryKey swarmadmin.TryKey
	// Leave takes the node out of its swarm without the key. It returns when that
	// is done.
	Leave func(ctx context.Context) error
	// OS is nil unless the machine runs the OS image.
	OS skepapi.OS
	// MachineRoutes are those of [Config].
	MachineRoutes []api.Route
	// Hint is advice for an operator who does not have the key.
	Hint string
	// Warnings returns further warnings for docker info. It may be nil.
	Warnings func() []string
	// Instead replaces the text of refusals, if the node waits for another key than the swarm's.
	Instead string
	Version string
	Logger  *slog.Logger
}

// Locked is the API of a node whose keystore needs the unlock key. It serves the
// routes to see that state and to end it; [Locked.Refuse] replies to all other
// requests.
type Locked struct {
	cfg    LockedConfig
	router *httpapi.Router
}

// NewLocked returns the API of a locked node.
func NewLocked(c LockedConfig) *Locked {
	return &Locked{cfg: c, router: &httpapi.Router{Version: c.Version, Logger: c.Logger}}
}

// Routes returns every route that a locked node serves.
func (l *Locked) Routes() []admin.Route {
	member := lockedSwarm{state: l.cfg.State}
	ping := &hostapi.PingAPI{Router: l.router, Host: l.cfg.Host, Swarm: member}
	machines := &skepapi.MachineAPI{Router: l.router, Nodes: remote.NewClient(member, nil), OS: l.cfg.OS, MachineRoutes: l.cfg.MachineRoutes}
	return slices.Concat(ping.Routes(), machines.Routes(), swarmadmin.LockedRoutes(l.router, l.cfg.State, l.cfg.TryKey), []admin.Route{
		l.router.Read("GET /info", l.info),
		l.router.Write(admin.Admin, "POST /swarm/unlock", l.unlock),
		l.router.Write(admin.Admin, "POST /swarm/leave", l.leave),
	})
}

// Versioned does the same as [API.Versioned].
func (l *Locked) Versioned(next http.Handler) http.Handler { return l.router.Versioned(next) }

// Refuse replies to requests that a locked node does not serve.
func (l *Locked) Refuse(w http.ResponseWriter, _ *http.Request) {
	_ = httpapi.WriteJSON(w, http.StatusServiceUnavailable, common.ErrorResponse{Message: cmp.Or(l.cfg.Instead, strings.TrimSpace(textLocked+"\n"+l.cfg.Hint))})
}

func (l *Locked) info(w http.ResponseWriter, r *http.Request) error {
	info, err := l.cfg.Host.Info(r.Context())
	if err != nil {
		return err
	}
	info.Swarm = swarm.Info{LocalNodeState: l.cfg.State()}
	if l.cfg.Hint != "" {
		info.Warnings = append(info.Warnings, l.cfg.Hint)
	}
	if l.cfg.Warnings != nil {
		info.Warnings = append(info.Warnings, l.cfg.Warnings()...)
	}
	return httpapi.WriteJSON(w, http.StatusOK, info)
}

func (l *Locked) unlock(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[swarm.UnlockRequest](r)
	if err != nil {
		return err
	}
	if l.cfg.State() != swarm.LocalNodeStateLocked {
		return swarmapi.ErrNotLocked()
	}
	key, err := identity.ParseUnlockKey(req.UnlockKey)
	if err != nil {
		return httpapi.Invalid("%v", err)
	}
	err = l.cfg.Unlock(r.Context(), key)
	if errdefs.IsResourceExhausted(err) {
		return httpapi.WriteJSON(w, http.StatusTooManyRequests, common.ErrorResponse{Message: err.Error()})
	}
	return err
}

func (l *Locked) leave(_ http.ResponseWriter, r *http.Request) error {
	if !httpapi.Flag(r, "force") {
		return errkind.Errorf(errdefs.ErrUnavailable, "%s", "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.")
	}
	return l.cfg.Leave(r.Context())
}

// lockedSwarm is the membership of a locked node: only its state is known.
type lockedSwarm struct {
	state func() swarm.LocalNodeState
}

// Replica returns an error: the state is sealed.
func (s lockedSwarm) Replica() (*store.Snapshot, error) {
	return nil, errkind.Errorf(errdefs.ErrUnavailable, "%s", textLocked)
}

func (s lockedSwarm) Info(context.Context) swarm.Info {
	return swarm.Info{LocalNodeState: s.state()}
}
