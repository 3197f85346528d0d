package engine

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
)

// listProblems replies with all problems of the node and its swarm.
func (a *API) listProblems(w http.ResponseWriter, r *http.Request) error {
	return writeJSON(w, http.StatusOK, problems.Find(a.Facts(r.Context(), a.swarmInfo(r.Context()))))
}

// Facts returns all facts, from this node's own copy of the state. It waits for no leader.
func (a *API) Facts(ctx context.Context, info swarm.Info) problems.Facts {
	f := a.facts(ctx, info)
	s, err := a.Swarm.Replica()
	if err == nil && f.Info.ControlAvailable {
		f.Services = listOf(s.Services.All(), func(o *object.Service) bool { return !o.PendingDelete }, func(o *object.Service) swarm.Service {
			shown := o.Service
			shown.ServiceStatus = serviceStatus(s, o)
			return shown
		})
		f.Tasks = listOf(s.Tasks.All(), unfinished, func(t *object.Task) swarm.Task { return taskWithSpec(s, t) })
	}
	return f
}

// unfinished selects the tasks that may show why a service does not run.
func unfinished(t *object.Task) bool {
	return t.ServiceID != "" && t.Status.State != swarm.TaskStateRunning
}

// facts returns all facts except services and tasks: "docker info" is frequent,
// and there may be many of them.
func (a *API) facts(ctx context.Context, info swarm.Info) problems.Facts {
	f := problems.Facts{Now: time.Now(), Info: info, Stale: stale(ctx), Network: new(a.Networks.Health(ctx))}
	if a.Machine != nil {
		f.Machine = a.Machine()
	}
	s, err := a.Swarm.Replica()
	if err != nil || !info.ControlAvailable {
		return f
	}
	f.Nodes = listOf(s.Nodes.All(), func(*object.Node) bool { return true }, func(n *object.Node) swarm.Node {
		shown := n.Node
		if !replicated(n) {
			shown.ManagerStatus = nil
		}
		return shown
	})
	f.CA = a.authority(s)
	return f
}

func (a *API) authority(s *store.Snapshot) *problems.CA {
	c := s.Cluster()
	if c == nil {
		return nil
	}
	ca := &problems.CA{External: a.Swarm.AuthorityProblem()}
	if block, _ := pem.Decode(c.RootCA.Cert); block != nil {
		ca.Root, _ = x509.ParseCertificate(block.Bytes) // nil if it is invalid
	}
	return ca
}
