package swarmapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/pki/seal"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/replica"
)

// ClusterAPI serves the routes of the swarm itself and of its nodes.
type ClusterAPI struct {
	Router *httpapi.Router
	Swarm  Swarm
	State  *swarmstate.State
	Nodes  *remote.Client
	// OwnKey returns the unlock key that this node would need at its next start, if any. It may be nil.
	OwnKey func() seal.Secret
	// HoldStop delays a stop of the node until release is called. It may be nil.
	HoldStop func() (release func())
	// CheckDeparture refuses the loss of a node with data or an image that no other has; "" is this node. It may be nil.
	CheckDeparture func(ctx context.Context, node string) error
	// CheckNodeRemoval refuses to remove a node whose data the swarm still needs.
	CheckNodeRemoval func(*store.Snapshot, *object.Node) error

	versions versions
}

func (a *ClusterAPI) swarmRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /swarm", a.inspectSwarm),
		a.Router.Write(admin.Admin, "POST /swarm/init", a.initSwarm),
		a.Router.Write(admin.Admin, "POST /swarm/join", a.joinSwarm),
		a.Router.Write(admin.Admin, "POST /swarm/leave", a.leaveSwarm),
		a.Router.Write(admin.Admin, "POST /swarm/update", a.updateSwarm),
		a.Router.Write(admin.Admin, "GET /swarm/unlockkey", a.getUnlockKey), // a write route, so that it is audited
		a.Router.Write(admin.Admin, "POST /swarm/unlock", a.unlockSwarm),
	}
}

var errBeingSetUp = errkind.Errorf(errdefs.ErrUnavailable, "the swarm is being set up")

// Current returns the swarm's object, or fails without a quorum. For an admin, who may see the join tokens, it first
// waits for a rotation that has timed out and may still take effect.
func (a *ClusterAPI) Current(ctx context.Context) (*object.Cluster, error) {
	var current *store.Snapshot
	err := a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		if current = s; s.Cluster() == nil {
			return errBeingSetUp
		}
		if admin.Caller(ctx).Role >= admin.Admin {
			tx.There(s.Cluster())
			tx.Barrier()
		}
		return nil
	})
	if err != nil {
		return nil, asFailedRead(err)
	}
	return current.Cluster(), nil
}

// asFailedRead rewords the failure of a write that only served to read the current state.
func asFailedRead(err error) error {
	if errors.Is(err, replica.ErrUnknownOutcome) {
		return errkind.Errorf(errdefs.ErrUnavailable, "a majority of the managers has not confirmed the current state in time: check 'skep status', and try again")
	}
	return err
}

func (a *ClusterAPI) inspectSwarm(w http.ResponseWriter, r *http.Request) error {
	c, err := a.Current(r.Context())
	if err != nil {
		return err
	}
	a.versions.show(c)
	answer := swarm.Swarm{ClusterInfo: swarmstate.ClusterInfo(c)}
	switch {
	case admin.Caller(r.Context()).Role >= admin.Admin:
		answer.JoinTokens = c.JoinTokens
	case strings.HasPrefix(r.UserAgent(), "Docker-Client/"):
		// Its join-token prints whatever it gets. A refusal would also end its swarm ca, which sends the same request.
		answer.JoinTokens = swarm.JoinTokens{Worker: api.HiddenToken, Manager: api.HiddenToken}
	}
	return httpapi.WriteJSON(w, http.StatusOK, answer)
}

func (a *ClusterAPI) initSwarm(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[swarm.InitRequest](r)
	if err != nil {
		return err
	}
	if httpapi.Minor(r) < 39 {
		req.DefaultAddrPool, req.SubnetSize = nil, 0
	}
	if httpapi.Minor(r) < 40 {
		req.DataPathPort = 0
	}
	if req.Spec.Name != "" && req.Spec.Name != "default" {
		return httpapi.Invalid(`swarm spec must be named "default"`)
	}
	if err = object.CheckLimits(req, nil); err != nil {
		return err
	}
	if err = object.ValidateSwarm(req.Spec); err != nil {
		return err
	}
	if err = checkDefaults(&swarm.Spec{}, &req.Spec); err != nil {
		return err
	}
	if err = checkFirstCA(&req.Spec.CAConfig); err != nil {
		return err
	}
	if ca := req.Spec.CAConfig; req.ForceNewCluster && (len(ca.ExternalCAs) > 0 || ca.SigningCACert != "") {
		return httpapi.Invalid("cannot change the CA together with --force-new-cluster: change it afterwards with 'docker swarm ca'")
	}
	id, err := a.Swarm.Init(r.Context(), req)
	if err != nil {
		return err
	}
	if req.ForceNewCluster {
		if err = a.applyToRecovered(r.Context(), req); err != nil {
			return fmt.Errorf("the swarm was recovered, but still has its old settings: apply the new ones with 'docker swarm update': %w", err)
		}
	}
	admin.NameObject(r.Context(), id)
	return httpapi.WriteJSON(w, http.StatusOK, id)
}

// applyToRecovered gives a swarm that was recovered by force the settings of the request. One that the
// request leaves out stays, so autolock is never turned off this way.
func (a *ClusterAPI) applyToRecovered(ctx context.Context, req swarm.InitRequest) error {
	apply := func(c *object.Cluster) {
		given, spec := &req.Spec, &c.Spec
		spec.EncryptionConfig.AutoLockManagers = spec.EncryptionConfig.AutoLockManagers || req.AutoLockManagers || given.EncryptionConfig.AutoLockManagers
		spec.Orchestration.TaskHistoryRetentionLimit = cmp.Or(given.Orchestration.TaskHistoryRetentionLimit, spec.Orchestration.TaskHistoryRetentionLimit)
		spec.Dispatcher.HeartbeatPeriod = cmp.Or(given.Dispatcher.HeartbeatPeriod, spec.Dispatcher.HeartbeatPeriod)
		spec.CAConfig.NodeCertExpiry = cmp.Or(given.CAConfig.NodeCertExpiry, spec.CAConfig.NodeCertExpiry)
		spec.Raft.SnapshotInterval = cmp.Or(given.Raft.SnapshotInterval, spec.Raft.SnapshotInterval)
		spec.Raft.KeepOldSnapshots = cmp.Or(given.Raft.KeepOldSnapshots, spec.Raft.KeepOldSnapshots)
		spec.Raft.LogEntriesForSlowFollowers = cmp.Or(given.Raft.LogEntriesForSlowFollowers, spec.Raft.LogEntriesForSlowFollowers)
		spec.Raft.ElectionTick = cmp.Or(given.Raft.ElectionTick, spec.Raft.ElectionTick)
		spec.Raft.HeartbeatTick = cmp.Or(given.Raft.HeartbeatTick, spec.Raft.HeartbeatTick)
		spec.TaskDefaults.LogDriver = cmp.Or(given.TaskDefaults.LogDriver, spec.TaskDefaults.LogDriver)
		if len(given.Labels) > 0 {
			spec.Labels = given.Labels
		}
	}
	var asked object.Cluster
	if apply(&asked); reflect.DeepEqual(asked, object.Cluster{}) {
		return nil
	}
	return a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		c := swarmstate.Clone(s.Cluster())
		apply(c)
		tx.Update(c)
		return nil
	})
}

func (a *ClusterAPI) joinSwarm(_ http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[swarm.JoinRequest](r)
	if err != nil {
		return err
	}
	if len(req.RemoteAddrs) == 0 {
		return httpapi.Invalid("at least 1 RemoteAddr is required to join")
	}
	return a.Swarm.Join(r.Context(), req)
}

func (a *ClusterAPI) leaveSwarm(_ http.ResponseWriter, r *http.Request) error {
	if err := a.checkDeparture(r, ""); err != nil {
		return err
	}
	return a.Swarm.Leave(r.Context(), httpapi.Flag(r, "force"))
}
