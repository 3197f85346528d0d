package swarmapi

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/store"
)

// UnfetchedKey remembers an unlock key that nobody has seen. Docker's route rotates the key without returning it, so a
// script that stops there loses the swarm at the next power cut. The manager that served the rotation reports a problem
// until any manager has handed out the key. It is not stored: whoever unlocks that manager after a restart has the key.
type UnfetchedKey struct {
	version atomic.Uint64 // the key's KEKVersion, or 0
}

// Is reports whether the key with this version has yet to be fetched.
func (u *UnfetchedKey) Is(version uint64) bool { return version != 0 && u.version.Load() == version }

// noteFetched ends the problem on the manager that reports it. A manager that misses the message keeps warning until
// the key is fetched again, which is the safe way to be wrong.
func (a *ClusterAPI) noteFetched(ctx context.Context, s *store.Snapshot) {
	version := s.Cluster().KEKVersion
	if wasRotatedHere := a.Unfetched.version.CompareAndSwap(version, 0); wasRotatedHere {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	self := a.Swarm.Info(ctx).NodeID
	var calls sync.WaitGroup
	for n := range s.Nodes.All() {
		if swarmstate.Replicated(n) && n.ID != self {
			calls.Go(func() { _ = remote.Notify(ctx, a.Nodes, n.ID, fmt.Sprint("/skep/fetched-keys/", version)) })
		}
	}
	calls.Wait()
}

// fetchedRoute receives the message of noteFetched. The sender has audited the fetch.
func (a *ClusterAPI) fetchedRoute() admin.Route {
	return a.Router.Wait("POST /skep/fetched-keys/{version}", func(w http.ResponseWriter, r *http.Request) error {
		version, err := strconv.ParseUint(r.PathValue("version"), 10, 64)
		if err != nil {
			return httpapi.Invalid("invalid key version: %v", err)
		}
		a.Unfetched.version.CompareAndSwap(version, 0)
		return httpapi.WriteJSON(w, http.StatusOK, struct{}{})
	})
}
