package networkapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

func (a *API) networkRemove(w http.ResponseWriter, r *http.Request) error {
	n, _, err := a.findLocalFirst(r.Context(), r.PathValue("id"))
	switch {
	case err != nil:
		return err
	case n.swarm == nil && object.Predefined(n.Name):
		return errkind.Errorf(errdefs.ErrPermissionDenied, "%s is a pre-defined network and cannot be removed", n.Name)
	case n.swarm == nil && !n.onWorker:
		err = a.LocalNetworks.RemoveNetwork(r.Context(), n.ID)
	default:
		err = a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
			o, ok := s.Networks.Get(n.ID)
			if !ok || o.PendingDelete {
				return errkind.Errorf(errdefs.ErrNotFound, "network %s not found", r.PathValue("id"))
			}
			return removeNetwork(s, tx, o)
		})
	}
	if err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// removeNetwork removes a network that is not in use. While tasks that are
// shutting down are on it, it is only marked, and is deleted after them.
func removeNetwork(s *store.Snapshot, tx *store.Tx, n *object.Network) error {
	if err := checkUnused(s, n); err != nil {
		return err
	}
	tx.Unused(n)
	for range s.TasksOn(n.ID) {
		n = swarmstate.Clone(n)
		n.PendingDelete = true
		tx.Update(n)
		return nil
	}
	tx.Delete(n)
	return nil
}

// checkUnused refuses to remove a network that is in use.
func checkUnused(s *store.Snapshot, n *object.Network) error {
	for o := range s.Services.All() {
		if o.PendingDelete {
			continue
		}
		if n.Spec.Ingress && swarmstate.NeedsIngress(o.Spec) {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "ingress network cannot be removed because service %s depends on it", o.ID)
		}
		if usesNetwork(o.Spec.TaskTemplate, n.ID) || updating(o) && usesNetwork(o.PreviousSpec.TaskTemplate, n.ID) {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "network %s is in use by service %s", n.ID, o.ID)
		}
	}
	for t := range s.TasksOn(n.ID) {
		if !ending(s, t) {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "network %s is in use by task %s", n.ID, t.ID)
		}
	}
	for g := range s.StandaloneAttachments.All() {
		if g.Network.ID == n.ID {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "network %s is in use by container %s", n.ID, g.ContainerID)
		}
	}
	return nil
}

// ending reports whether a task has ended or is to end. That includes the tasks
// of a removed service, even before their desired state says so.
func ending(s *store.Snapshot, t *object.Task) bool {
	o, ok := s.Services.Get(t.ServiceID)
	return !ok || o.PendingDelete || object.Over(t) || object.Rank(t.DesiredState) > object.Rank(swarm.TaskStateRunning)
}

func usesNetwork(t swarm.TaskSpec, id string) bool {
	return slices.ContainsFunc(t.Networks, func(c swarm.NetworkAttachmentConfig) bool { return c.Target == id })
}

// updating reports whether a service may still roll back to its previous spec by
// itself.
func updating(o *object.Service) bool {
	return o.PreviousSpec != nil && o.UpdateStatus != nil && o.UpdateStatus.State == swarm.UpdateStateUpdating
}

// usedNetworks returns the IDs of the swarm's networks that are in use.
func usedNetworks(s *store.Snapshot) map[string]bool {
	used := map[string]bool{}
	for n := range s.Networks.All() {
		used[n.ID] = n.Spec.Ingress
	}
	for o := range s.Services.All() {
		for _, c := range o.Spec.TaskTemplate.Networks {
			used[c.Target] = true
		}
	}
	for id, known := range used {
		if known {
			continue
		}
		for range s.TasksOn(id) {
			used[id] = true
			break
		}
	}
	for g := range s.StandaloneAttachments.All() {
		used[g.Network.ID] = true
	}
	return used
}

// networkPrune removes the networks that are not in use: the node's own and, on a
// manager, the swarm's.
func (a *API) networkPrune(w http.ResponseWriter, r *http.Request) error {
	f, err := httpapi.FilterBy(r, "label", "label!", "until")
	if err != nil {
		return err
	}
	until, err := httpapi.UntilFilter(f, time.Now())
	if err != nil {
		return err
	}
	match := func(labels map[string]string, created time.Time) bool {
		return httpapi.MatchesLabels(f, labels) && (until.IsZero() || !created.After(until))
	}
	overlays, err := a.pruneOverlays(r.Context(), match)
	if err != nil {
		return err
	}
	own, err := a.pruneLocalNetworks(r.Context(), match)
	if err != nil {
		return err
	}
	now := time.Now()
	a.Events.Publish(events.Message{
		Type: events.NetworkEventType, Action: events.ActionPrune, Actor: events.Actor{Attributes: map[string]string{"reclaimed": "0"}},
		Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
	})
	return httpapi.WriteJSON(w, http.StatusOK, network.PruneReport{NetworksDeleted: append(own, overlays...)})
}

func (a *API) pruneOverlays(ctx context.Context, match func(labels map[string]string, created time.Time) bool) (names []string, err error) {
	if !a.Swarm.Info(ctx).ControlAvailable {
		return nil, nil
	}
	err = a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		names = nil
		for n := range s.Networks.All() {
			if !n.Spec.Ingress && !n.PendingDelete && match(n.Spec.Labels, n.CreatedAt) && removeNetwork(s, tx, n) == nil {
				names = append(names, n.Spec.Name)
			}
		}
		return nil
	})
	return names, err
}
