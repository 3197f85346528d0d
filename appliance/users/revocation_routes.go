package users

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/api"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// sendTimeout limits how long one node takes to accept the list, and parallel how many are
	// asked at a time.
	sendTimeout, parallel = 5 * time.Second, 64
	// maxUsers keeps the list within what the store decodes.
	maxUsers = 2048
)

// RevokingSwarm is the node's membership.
type RevokingSwarm interface {
	Swarm
	NodeID() string
	Connect(ctx context.Context, node string) (net.Conn, error)
}

// Routes returns the routes that change and show the list. refresh is [Access.Refresh].
func (l *Revocations) Routes(s RevokingSwarm, refresh func(context.Context)) []api.Route {
	return []api.Route{
		{Pattern: "GET /skep/revocations", Role: admin.Admin, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			return api.Reply(w, timesOf(l.All()))
		}},
		{Pattern: "POST /skep/revocations", Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: func(w http.ResponseWriter, r *http.Request) error {
			return l.revoke(w, r, s)
		}},
		{Pattern: "PUT /skep/revocations", Role: admin.Admin, Audited: true, Callers: api.ManagerCallers, Handle: func(_ http.ResponseWriter, r *http.Request) error {
			users, err := api.Decode[map[string]int64](r)
			if err != nil {
				return err
			}
			err = l.Add(users)
			refresh(r.Context())
			return err
		}},
	}
}

func (l *Revocations) revoke(w http.ResponseWriter, r *http.Request, s RevokingSwarm) error {
	req, err := api.Decode[api.Revoke](r)
	if err != nil {
		return err
	}
	ctx := r.Context()
	admin.NameObject(ctx, req.User)
	caller := admin.Caller(ctx)
	isSelf := caller.Transport == "tcp" && caller.Name == req.User
	switch {
	case req.User == "" || len(req.User) > 256:
		return errkind.Errorf(errdefs.ErrInvalidArgument, "expected a user name, as shown by 'skep audit'")
	case isSelf && !req.Force:
		return errkind.Errorf(errdefs.ErrConflict, "%s is your own user: to revoke it anyway, use --force, and then create a new certificate with 'skep credentials'", req.User)
	}
	at := time.Now()
	if req.Time.After(at) && req.Time.Sub(at) < maxAhead {
		at = req.Time
	}
	if s.NodeID() == "" {
		if err = l.Add(map[string]int64{req.User: at.UnixNano()}); err != nil {
			return err
		}
		return api.Reply(w, api.Revoked{Nodes: 1})
	}
	state, err := storeRevoked(ctx, s, req.User, at)
	if err != nil {
		return err
	}
	result := l.spread(context.WithoutCancel(ctx), s, state)
	if result.Restricted {
		// The nodes that were missed may still rely on an answer from before the revocation.
		_ = pace.Pause(ctx, lease) // the caller may have revoked themselves
	}
	return api.Reply(w, result)
}

// storeRevoked adds a revocation to the swarm's list, and returns the state that has it.
func storeRevoked(ctx context.Context, s Swarm, user string, at time.Time) (*store.Snapshot, error) {
	return update(ctx, s, func(tx *store.Tx) error {
		c := object.Copy(tx.Base().Cluster())
		c.Revoked = latest(c.Revoked, map[string]int64{user: nextDate(c, user, at).UnixNano()})
		if len(c.Revoked) > maxUsers {
			return errkind.Errorf(errdefs.ErrResourceExhausted, "%d users are revoked, which is the limit: replace the users' CAs instead", maxUsers)
		}
		tx.Update(c)
		return tx.Require(tx.Needs())
	})
}

// spread gives all nodes the swarm's list. Those that have a view also bring that up to date.
func (l *Revocations) spread(ctx context.Context, s RevokingSwarm, state *store.Snapshot) api.Revoked {
	result, users := api.Revoked{Missed: map[string]string{}}, state.Cluster().Revoked
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(parallel)
	for n := range state.Nodes.All() {
		all.Go(func() error {
			err := errors.New("it is down, and will receive the revocation when it is back")
			switch {
			case n.ID == s.NodeID():
				err = l.Add(users)
			case n.Status.State != swarm.NodeStateDown:
				err = send(ctx, s, n.ID, users)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				result.Missed[cmp.Or(n.Description.Hostname, n.ID)] = err.Error()
			} else {
				result.Nodes++
			}
			return nil
		})
	}
	_ = all.Wait() // the errors are in the result
	result.Restricted = len(result.Missed) > 0
	return result
}

func send(ctx context.Context, s RevokingSwarm, node string, users map[string]int64) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	body, _ := json.Marshal(users) // cannot fail
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://node/skep/revocations", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Skep-Manager", s.NodeID())
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return s.Connect(ctx, node) }}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("it does not respond, and will receive the revocation when it reaches a manager: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	switch resp.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusNotFound:
		return errors.New("its version of Skep does not support revocation: update it")
	}
	return fmt.Errorf("it responded with %s; see its log", resp.Status)
}
