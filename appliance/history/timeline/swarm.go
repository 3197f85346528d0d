package timeline

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/replica"
	"skep/store/volumes"
)

const (
	// followInterval is the least time between two looks at the replica. It limits their cost in a busy swarm.
	followInterval = 100 * time.Millisecond
	// electionTime is how long a follower may be without a leader, and still know when the next one was elected.
	electionTime = 20 * time.Second
)

// Replica is a manager's member of the Raft group.
type Replica interface {
	Since(after uint64) store.Changes
	Read(context.Context) (*store.Snapshot, error)
	Leader() string
	LeaderChanged() <-chan struct{}
	Stats() replica.Stats
}

// Follow records the events of the swarm until ctx ends. It runs on every manager.
func (r *Recorder) Follow(ctx context.Context, member Replica) error {
	if r.config.Disabled {
		<-ctx.Done()
	}
	if err := r.awaitLoad(ctx); err != nil {
		return err
	}
	// A replica that has just started replays its log, and passes through states that are long past.
	for _, err := member.Read(ctx); err != nil; _, err = member.Read(ctx) {
		if err := pace.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
	var leaders elections
	state := newSwarmState()
	for pace.Pause(ctx, followInterval) == nil {
		leaderChanged := member.LeaderChanged()
		changes := member.Since(state.snap.Index)
		now := time.Now()
		records := state.advance(changes, now)
		records = append(records, leaders.observe(changes.Snapshot, member.Leader(), member.Stats().Term, r.config.Name(), now)...)
		r.journal.add(now, inSwarm(changes.Snapshot, records)...)
		select {
		case <-changes.Changed:
		case <-leaderChanged:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// elections finds the elections in what one manager knows of the leader.
type elections struct {
	term uint64
	// leader is the ID of the last leader. lost is since when there has been none, or zero.
	leader string
	lost   time.Time
}

// observe returns the record of a new term. An election has no time in the store, so each manager uses its own clock,
// and the earliest counts. A follower that was stopped or cut off does not know the time, and records nothing.
func (e *elections) observe(snap *store.Snapshot, leader string, term uint64, self string, now time.Time) []record {
	if leader == "" && e.lost.IsZero() {
		e.lost = now
	}
	if leader == "" || snap.Cluster() == nil {
		return nil
	}
	before := *e
	*e = elections{term: term, leader: leader}
	name := volumes.NodeName(snap, leader)
	hasWitnessed := before.term != 0 && (before.lost.IsZero() || now.Sub(before.lost) < electionTime)
	if term == before.term || !hasWitnessed && name != self {
		return nil
	}
	r := record{ID: identity("election", snap.Cluster().ID, snap.Cluster().Epoch, term), Revision: -now.UnixNano(), Shared: true}
	r.TimelineEvent = api.TimelineEvent{Time: now, Kind: api.EventElection, Node: name, Text: fmt.Sprintf("manager %s was elected leader", name)}
	if before.leader != "" && before.leader != leader {
		r.OtherNodes = []string{volumes.NodeName(snap, before.leader)}
		r.Text += " in place of " + r.OtherNodes[0]
	}
	if before.term != 0 && !before.lost.IsZero() && now.Sub(before.lost) >= time.Second {
		r.Text += fmt.Sprintf(", after %s without a leader", lasted(before.lost, now))
	}
	return []record{r}
}

// swarmState derives records from the changes of the swarm's objects. Identities and times come from the objects, so
// every manager derives the same records, and deriving one again changes nothing. The first changes are those from an
// empty store: they yield the events that the objects still show.
type swarmState struct {
	snap *store.Snapshot
	// lost has since when nodes are lost, by ID. An election makes such a node's state unknown before it returns.
	lost map[string]time.Time
}

func newSwarmState() *swarmState {
	return &swarmState{snap: store.New().Snapshot(), lost: map[string]time.Time{}}
}

func (s *swarmState) advance(changes store.Changes, now time.Time) (all []record) {
	before, snap := s.snap, changes.Snapshot
	s.snap = snap
	for n := range changed(changes, object.KindNode, snap.Nodes) {
		all = append(all, s.nodeRecords(n)...)
		was, existed := before.Nodes.Get(n.ID)
		if existed && was.Spec.Availability != n.Spec.Availability {
			all = append(all, settingRecord(snap, n, "availability", string(n.Spec.Availability)))
		}
		if existed && was.Spec.Role != n.Spec.Role {
			all = append(all, settingRecord(snap, n, "role", string(n.Spec.Role)))
		}
	}
	all = append(all, removalRecords(before, changes, now)...)
	for release := range changed(changes, object.KindRelease, snap.Releases) {
		all = append(all, releaseRecord(release))
	}
	for service := range changed(changes, object.KindService, snap.Services) {
		was, _ := before.Services.Get(service.ID)
		all = append(all, serviceRecords(snap, was, service, before.Index == 0)...)
		all = append(all, jobRecords(snap, was, service)...)
	}
	for volume := range changed(changes, object.KindVolume, snap.Volumes) {
		was, _ := before.Volumes.Get(volume.ID)
		all = append(all, volumeRecords(snap, was, volume)...)
	}
	for b := range changed(changes, object.KindStateBackup, snap.StateBackups) {
		all = append(all, backupRecords(record{Source: b.ID}, "the swarm's state to "+b.ID, b.Status)...)
	}
	for i := range all {
		all[i].Shared = true
		if all[i].Failed {
			all[i].Result = redact(snap, all[i].Services, all[i].Result)
		}
	}
	return all
}

// changed returns the objects of a table that were created or updated.
func changed[T object.Object](changes store.Changes, kind object.Kind, table *store.Table[T]) iter.Seq[T] {
	if changes.All {
		return table.All()
	}
	return func(yield func(T) bool) {
		for _, key := range changes.Keys {
			if key.Kind != kind {
				continue
			}
			if o, exists := table.Get(key.ID); exists && !yield(o) {
				return
			}
		}
	}
}

func (s *swarmState) nodeRecords(n *object.Node) []record {
	name, since := volumes.NodeName(s.snap, n.ID), time.Unix(0, n.StateSince)
	r := record{ID: identity("node", n.ID, n.StateSince), Source: name}
	r.TimelineEvent = api.TimelineEvent{Time: since, Kind: api.EventNode, Node: name}
	lostAt, wasLost := s.lost[n.ID]
	switch state := n.Status.State; {
	case state == swarm.NodeStateDown, state == swarm.NodeStateDisconnected:
		if !wasLost {
			s.lost[n.ID] = since
		}
		r.Text = fmt.Sprintf("node %s is %s", name, state)
		// Docker's reason for a broken connection claims that the node is looking for a manager, even if it has no power.
		if reason := object.NodeReasonOf(n.Status); state == swarm.NodeStateDown || reason == object.NodeAway {
			r.Result = string(reason)
		}
		r.Failed = object.NodeReasonOf(n.Status) != object.NodeLeft
	case state == swarm.NodeStateReady && wasLost:
		delete(s.lost, n.ID)
		r.Text = fmt.Sprintf("node %s is ready again after %s", name, lasted(lostAt, since))
	default:
		return nil
	}
	return []record{r}
}

func settingRecord(snap *store.Snapshot, n *object.Node, setting, value string) record {
	name := volumes.NodeName(snap, n.ID)
	// Another manager may see this change together with a later one of the node, a moment after it.
	r := record{ID: identity(setting, n.ID, value, n.UpdatedAt.Unix()/10), Source: name}
	r.TimelineEvent = api.TimelineEvent{Time: n.UpdatedAt, Kind: api.EventNode, Node: name}
	r.Text = fmt.Sprintf("the %s of node %s was set to %s", setting, name, value)
	return r
}

// redact removes from an error the quoted output of a user's command, such as a dump or a health check, which may
// contain anything. In the rest it hides the swarm's secrets, and the environment of some services.
func redact(snap *store.Snapshot, services []string, text string) string {
	for _, output := range []string{object.LastLogLine, object.HealthCheckOutput} {
		if before, _, found := strings.Cut(text, output); found {
			text = strings.TrimRight(before, " (;,:")
		}
	}
	if before, _, isQuoted := strings.Cut(text, `: "`); isQuoted && !strings.HasSuffix(before, "exec") { // Go's exec quotes only a program's name
		text = before
	}
	if snap == nil || text == "" {
		return text
	}
	hide := func(value string) {
		const shortest = 6 // shorter values, such as "true", would hide ordinary words
		if value = strings.Trim(value, "\"' \r\n"); len(value) >= shortest {
			text = strings.ReplaceAll(text, value, "[hidden]")
		}
	}
	for secret := range snap.Secrets.All() {
		for line := range strings.Lines(string(secret.Spec.Data)) {
			hide(line)
			_, value, _ := strings.Cut(line, "=")
			hide(value)
		}
	}
	for _, name := range services {
		if s, err := snap.Services.Find(name); err == nil {
			for _, variable := range containerOf(&s.Spec).Env {
				_, value, _ := strings.Cut(variable, "=")
				hide(value)
			}
		}
	}
	return text
}
