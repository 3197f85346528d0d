package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// A reinstalled machine has a new identity, and its old entry stays in the swarm as a node that is down. Tasks that wait
// for data on that node may start without it once the entry is gone. So the user confirms the replacement, and the entry
// is removed only after the new node has joined.

// wasManagerLabel marks an old entry that was demoted for its replacement, so that an interrupted run keeps the role.
const wasManagerLabel = "replaced-manager"

func (r *run) showOldEntry(ctx context.Context, m *machine) {
	old := m.plan.old
	if old == nil {
		return
	}
	lines := []string{fmt.Sprintf("the swarm has an old node entry for this machine: %s %s (%s) at %s, which is down",
		old.Spec.Role, old.Description.Hostname, old.ID, addressOf(*old))}
	var loss api.NodeLoss
	err := apiclient.Get(ctx, r.swarm.manager, "/skep/nodes/"+old.ID+"/if-lost", &loss)
	for _, data := range loss.Data {
		lines = append(lines, fmt.Sprintf("The old node held %s %s. Lost if its disk is gone: %s", data.Type, data.Name, data.Lost))
	}
	if slices.ContainsFunc(loss.Data, func(d api.LostData) bool { return d.Type == "local volume" }) {
		lines = append(lines, "A task that needs a local volume keeps waiting, and 'skep status' shows how to start it without that data. Replicas start with an EMPTY volume.")
	}
	if err != nil {
		lines = append(lines, "Cannot determine which data it held: "+remoteMessage(err))
	}
	if len(lines) == 1 {
		lines = append(lines, "No service had its only copy of any data there.")
	}
	m.say("%s", strings.Join(lines, "\n"))
}

func (r *run) confirmReplacement(ctx context.Context, m *machine) error {
	old := m.plan.old
	if old == nil || old.ID == m.asked {
		return nil
	}
	m.asked = old.ID
	r.showOldEntry(ctx, m)
	question := printable(fmt.Sprintf("Replace the old %s with the machine at %s?", old.Description.Hostname, m.name))
	switch {
	case r.options.replace, r.docker.In().IsTerminal() && apiclient.Agrees(r.docker, question):
		m.confirmed = old.ID
		m.hasNewKey = !m.facts.hasKeyOf(old)
	case m.plan.entry != nil: // it has joined, so the old entry is in nobody's way
		m.say("keeping the old entry; --replace removes it")
	default:
		return errNotConfirmed
	}
	return nil
}

var errNotConfirmed = errors.New("not confirmed. If the old disk is gone for good, add --replace")

// demoteOldEntry takes an old manager out of Raft, where it has the address that the new one needs.
func (r *run) demoteOldEntry(ctx context.Context, m *machine) error {
	old := m.plan.old
	switch {
	case old != nil && old.ID != m.confirmed:
		return fmt.Errorf("replace the old entry: %w", errNotConfirmed)
	case old == nil || old.ManagerStatus == nil && old.Spec.Role == swarm.NodeRoleWorker:
		return nil
	}
	err := r.swarm.editNode(ctx, old.ID, func(spec *swarm.NodeSpec) {
		spec.Role = swarm.NodeRoleWorker
		spec.Labels[wasManagerLabel] = "true"
	})
	if err != nil {
		return fmt.Errorf("demote the old entry: %w", err)
	}
	return retry(ctx, r.options.timeout, func(ctx context.Context) error {
		err := r.swarm.refresh(ctx)
		if now := r.swarm.state.node(old.ID); err == nil && now != nil && now.ManagerStatus != nil {
			return errors.New("the old node entry is still a member of Raft")
		}
		return err
	})
}

func (r *run) removeOldEntry(ctx context.Context, m *machine) error {
	old := m.plan.old
	if old == nil || old.ID != m.confirmed {
		return nil
	}
	if now := r.swarm.state.node(old.ID); now != nil && now.Status.State == swarm.NodeStateReady {
		return fmt.Errorf("node %s was not removed: it is up again, so it cannot be an old entry of the machine that is being added", old.ID)
	}
	// Placement constraints refer to the labels.
	err := r.swarm.editNode(ctx, m.facts.swarm.NodeID, func(spec *swarm.NodeSpec) {
		maps.Copy(spec.Labels, old.Spec.Labels)
		delete(spec.Labels, wasManagerLabel)
	})
	if err = errors.Join(err, r.demoteOldEntry(ctx, m)); err != nil {
		return err
	}
	if _, err := r.swarm.manager.NodeRemove(ctx, old.ID, client.NodeRemoveOptions{Force: true}); err != nil {
		return err
	}
	m.say("removed the old entry %s, and kept its labels", old.ID)
	if old.Spec.Availability != swarm.NodeAvailabilityActive {
		m.say("the old node was drained or paused; to do the same with the new one, run 'skep node update --availability %s %s'", old.Spec.Availability, m.facts.swarm.NodeID)
	}
	return r.swarm.refresh(ctx)
}
