package engine

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/common"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/machine"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
)

// textLocked is the error for everything that a locked node does not serve.
const textLocked = `Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.`

// LockedConfig holds what the API of a locked node uses.
type LockedConfig struct {
	Host Host
	// State is the node's state in its swarm: locked, or pending after unlocking.
	State func() swarm.LocalNodeState
	// Unlock tries a key. It returns when the node has rejoined its swarm. A
	// wrong key is an error of the kind unauthenticated, too many attempts one of
	// the kind resource exhausted.
	Unlock func(ctx context.Context, key seal.Secret) error
	// Leave takes the node out of its swarm without the key. It returns when that
	// is done.
	Leave func(ctx context.Context) error
	// OS is nil unless the machine runs the OS image.
	OS OS
	// MachineRoutes are those of [Config].
	MachineRoutes []machine.Route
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
	cfg LockedConfig
	api *API // serves the routes that an unlocked node also has
}

// NewLocked returns the API of a locked node.
func NewLocked(c LockedConfig) *Locked {
	l := &Locked{cfg: c}
	l.api = &API{Config: Config{Swarm: lockedSwarm{state: c.State}, Host: c.Host, OS: c.OS, MachineRoutes: c.MachineRoutes, Version: c.Version, Logger: c.Logger}}
	return l
}

// Routes returns every route that a locked node serves.
func (l *Locked) Routes() []admin.Route {
	a := l.api
	return append([]admin.Route{
		a.read("GET /_ping", a.ping),
		a.read("GET /version", a.version),
		a.read("GET /info", l.info),
		a.write(admin.Admin, "POST /swarm/unlock", l.unlock),
		a.write(admin.Admin, "POST /swarm/leave", l.leave),
	}, append(a.osRoutes(), a.machineRoutes()...)...)
}

// Versioned does the same as [API.Versioned].
func (l *Locked) Versioned(next http.Handler) http.Handler { return l.api.Versioned(next) }

// Refuse replies to requests that a locked node does not serve.
func (l *Locked) Refuse(w http.ResponseWriter, _ *http.Request) {
	_ = writeJSON(w, http.StatusServiceUnavailable, common.ErrorResponse{Message: cmp.Or(l.cfg.Instead, strings.TrimSpace(textLocked+"\n"+l.cfg.Hint))})
}

func (l *Locked) info(w http.ResponseWriter, r *http.Request) error {
	info, err := l.cfg.Host.Info(r.Context())
	if err != nil {
		return err
	}
	info.Swarm = l.api.Swarm.Info(r.Context())
	if l.cfg.Hint != "" {
		info.Warnings = append(info.Warnings, l.cfg.Hint)
	}
	if l.cfg.Warnings != nil {
		info.Warnings = append(info.Warnings, l.cfg.Warnings()...)
	}
	return writeJSON(w, http.StatusOK, info)
}

func (l *Locked) unlock(w http.ResponseWriter, r *http.Request) error {
	req, err := decode[swarm.UnlockRequest](r)
	if err != nil {
		return err
	}
	if l.cfg.State() != swarm.LocalNodeStateLocked {
		return errNotLocked()
	}
	key, err := identity.ParseUnlockKey(req.UnlockKey)
	if err != nil {
		return invalid("%v", err)
	}
	err = l.cfg.Unlock(r.Context(), key)
	if errdefs.IsResourceExhausted(err) {
		return writeJSON(w, http.StatusTooManyRequests, common.ErrorResponse{Message: err.Error()})
	}
	return err
}

func (l *Locked) leave(_ http.ResponseWriter, r *http.Request) error {
	if !flag(r, "force") {
		return errkind.Errorf(errdefs.ErrUnavailable, "%s", "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.")
	}
	return l.cfg.Leave(r.Context())
}

// lockedSwarm is the membership of a locked node: only its state is known.
type lockedSwarm struct {
	Swarm
	state func() swarm.LocalNodeState
}

// Replica returns an error: the state is sealed.
func (s lockedSwarm) Replica() (*store.Snapshot, error) {
	return nil, errkind.Errorf(errdefs.ErrUnavailable, "%s", textLocked)
}

func (s lockedSwarm) Info(context.Context) swarm.Info {
	return swarm.Info{LocalNodeState: s.state()}
}
