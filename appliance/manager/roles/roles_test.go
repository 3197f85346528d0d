package roles_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/roles"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/replica"
	"skep/store/storetest"
)

// group makes a view of words, one for each node; the first is the leader:
//
//	NAME:PART[,PART...]
//
// with the parts voter, standby (a replica that does not vote), fresh (one that was
// never shown as a manager) or out; worker, if the node is to be one; ready, down
// or gone; new (another Raft ID than the group knows), quiet (for 3 s), dead (for a
// minute), missed (quiet, and did not answer when asked), unheard (not heard of since
// the leader leads, a second ago), unreachable (shown so), behind, empty, drained.
func group(t *testing.T, words string) roles.View {
	t.Helper()
	now := time.Unix(1e9, 0)
	v := roles.View{
		Contacts: map[string]replica.Contact{}, Missed: map[string]time.Time{}, Began: now.Add(-time.Hour), Now: now,
		Generation: func(string) (uint64, bool) { return 0, false },
	}
	db := storetest.New(t)
	for w := range strings.FieldsSeq(words) {
		name, parts, _ := strings.Cut(w, ":")
		if v.Self == "" {
			v.Self = name
		}
		n := &object.Node{RaftID: "r-" + name, CertRole: swarm.NodeRoleManager}
		n.ID, n.Spec.Role, n.Status.State = name, swarm.NodeRoleManager, swarm.NodeStateReady
		n.Spec.Availability = swarm.NodeAvailabilityActive
		n.ManagerStatus = &swarm.ManagerStatus{Addr: name + ":2377", Reachability: swarm.ReachabilityReachable, Leader: v.Self == name}
		s := replica.Server{ID: n.RaftID, NodeID: name}
		c := &replica.Contact{Last: now, Match: 5000}
		member, gone := false, false
		for p := range strings.SplitSeq(parts, ",") {
			switch p {
			case "voter":
				member, s.Voter = true, true
			case "standby":
				member = true
			case "fresh":
				member = true
				n.ManagerStatus.Reachability = swarm.ReachabilityUnknown
			case "out":
				n.ManagerStatus.Reachability = ""
			case "worker":
				n.Spec.Role = swarm.NodeRoleWorker
			case "down":
				n.Status.State = swarm.NodeStateDown
			case "gone":
				gone = true
			case "new":
				n.RaftID += "2"
			case "quiet":
				c.Last = now.Add(-3 * time.Second)
			case "missed":
				c.Last, v.Missed[s.ID] = now.Add(-3*time.Second), now
			case "dead":
				c.Last = now.Add(-time.Minute)
			case "unheard":
				c, v.Began = nil, now.Add(-time.Second)
			case "unreachable":
				n.ManagerStatus.Reachability = swarm.ReachabilityUnreachable
			case "behind":
				c.Behind = 10000
			case "empty":
				c.Match = 0
			case "drained":
				n.Spec.Availability = swarm.NodeAvailabilityDrain
			default:
				t.Fatalf("unknown part %q", p)
			}
		}
		if member {
			v.Servers = append(v.Servers, s)
			if name != v.Self && c != nil {
				v.Contacts[name] = *c
			}
		}
		if !gone {
			db.Write(t, func(tx *store.Tx) { tx.Create(n) })
		}
	}
	v.Snapshot = db.Snapshot()
	return v
}

func TestPlan(t *testing.T) {
	tests := []struct{ name, group, want string }{
		{"alone", "a:voter", "rest"},
		{"a second is let in", "a:voter b:out", "add b (r-b): the node has the manager role"},
		{"but not while it is down", "a:voter b:out,down", "rest"},
		{"a second does not vote", "a:voter b:standby", "rest"},
		{"two more vote, one after the other", "a:voter b:standby c:fresh", "promote b (r-b): the node has caught up with the Raft log"},
		{"the other", "a:voter b:voter c:fresh", "promote c (r-c): the node has caught up with the Raft log"},
		{"who is shown goes first", "a:voter b:fresh c:standby", "promote c (r-c): the node has caught up with the Raft log"},
		{"if nobody is, one is to be", "a:voter b:fresh c:fresh", "rest"},
		{"not before it has the log", "a:voter b:standby c:fresh,empty", "rest"},
		{"nor while it lacks much", "a:voter b:standby c:fresh,behind", "rest"},
		{"nor when it is dead", "a:voter b:standby c:fresh,dead", "rest"},
		{"one that was missed holds up nobody", "a:voter b:standby,missed c:standby", "promote c (r-c): the node has caught up with the Raft log"},
		{"nor does it keep others out", "a:voter b:standby,missed c:fresh d:out", "add d (r-d): the node has the manager role"},
		{"two do not vote", "a:voter b:voter", "demote b (r-b): the number of voters must be odd"},
		{"a fourth stands by", "a:voter b:voter c:voter d:standby", "rest"},
		{"with a fifth", "a:voter b:voter c:voter d:standby e:fresh", "promote d (r-d): the node has caught up with the Raft log"},
		{"a moment's silence is no death", "a:voter b:voter c:voter,quiet d:standby", "rest"},
		{"a standby takes a dead one's vote", "a:voter b:voter c:voter,dead d:standby", "demote c (r-c): the node does not respond, and another manager can vote in its place"},
		{"which was taken first", "a:voter b:voter c:standby,dead d:standby", "promote d (r-d): the node has caught up with the Raft log"},
		{"and stands by itself", "a:voter b:voter c:standby,dead d:voter", "rest"},
		{"nobody to take it", "a:voter b:voter c:voter,dead", "rest"},
		{"one without the log takes it not", "a:voter b:voter c:voter,dead d:fresh,empty", "rest"},
		{"a dead one counts when another goes", "a:voter b:voter c:standby,dead", "promote c (r-c): the node will count towards the quorum when it is back"},
		{"a replacement votes before the other goes", "a:voter b:voter,worker c:voter d:standby", "promote d (r-d): the node has caught up with the Raft log"},
		{"unless that is dead", "a:voter b:voter,worker,dead c:voter d:standby", "demote b (r-b): the node was demoted"},
		{"a demotion", "a:voter b:voter,worker c:voter", "demote b (r-b): the node was demoted"},
		{"its second step", "a:voter b:standby,worker c:voter", "remove b (r-b): the node was demoted"},
		{"then there are two", "a:voter b:out,worker c:voter", "demote c (r-c): the number of voters must be odd"},
		{
			"a demotion that costs the quorum", "a:voter b:voter,worker c:voter,dead",
			"blocked b (r-b): the node was demoted, but without it too few managers could be reached: start one that is down, or promote another",
		},
		{"of four, one that a new leader has not heard", "a:voter b:voter,unheard c:voter d:voter", "demote b (r-b): the number of voters must be odd"},
		{"of five, a dead one goes first", "a:voter b:voter,worker c:voter,dead d:voter e:voter", "demote c (r-c): the node does not respond, and another manager is leaving"},
		{
			"or one that was dead for the last leader", "a:voter b:voter,worker c:voter,unheard,unreachable d:voter e:voter",
			"demote c (r-c): the node does not respond, and another manager is leaving",
		},
		{"the dead one itself", "a:voter b:voter c:voter,dead,worker", "demote c (r-c): the node was demoted"},
		{
			"a new leader does not guess", "a:voter b:voter,worker c:voter,unheard",
			"blocked b (r-b): the node was demoted, but without it too few managers could be reached: start one that is down, or promote another",
		},
		{"the leader hands over first", "a:voter,worker b:voter,behind c:voter", "transfer c (r-c): the node was demoted"},
		{"for which a standby gets a vote", "a:voter,worker b:standby", "promote b (r-b): the node has caught up with the Raft log"},
		{"but not to nobody", "a:voter,worker b:standby,dead", "blocked a (r-a): the node was demoted, but no other manager can lead"},
		{"nor to one that goes", "a:voter,worker b:voter,worker c:voter", "transfer c (r-c): the node was demoted"},
		{"a blocked one holds up nobody", "a:voter b:voter,worker c:voter,dead d:out", "add d (r-d): the node has the manager role"},
		{"a removed node", "a:voter b:standby,gone", "remove b (r-b): the node was removed"},
		{"a node that begins anew", "a:voter b:voter,new c:voter", "demote b (r-b): the node has restarted with a new Raft ID"},
		{"goes, to come again", "a:voter b:standby,new c:voter", "remove b (r-b): the node has restarted with a new Raft ID"},
		{"a drained leader", "a:voter,drained b:voter,drained c:voter", "transfer c (r-c): the leader's node is drained"},
		{"where all are", "a:voter,drained b:voter,drained c:voter,drained", "rest"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := roles.Plan(group(t, tt.group)).String(); got != tt.want {
				t.Errorf("step for %s:\n got %s\nwant %s", tt.group, got, tt.want)
			}
		})
	}
}

func TestStatuses(t *testing.T) {
	show := func(v roles.View) string {
		var out []string
		for _, n := range roles.Statuses(v) {
			text := n.ID + " none"
			if m := n.ManagerStatus; m != nil {
				text = fmt.Sprintf("%s %t %s %s", n.ID, m.Leader, m.Reachability, m.Addr)
			}
			out = append(out, fmt.Sprintf("%s %s %d", text, n.RaftID, n.MinGeneration))
		}
		return strings.Join(out, "; ")
	}
	tests := []struct{ name, group, want string }{
		{"alone", "a:voter", ""},
		{"three", "a:voter b:voter c:voter", ""},
		{"one is silent", "a:voter b:voter,dead c:voter", "b false unreachable b:2377 r-b 0"},
		{"also for one that was dead", "a:voter b:voter c:voter,unheard,unreachable", ""},
		{"a new leader waits and sees", "a:voter b:voter,unheard c:voter,unheard", ""},
		{"a new one is the spare", "a:voter b:fresh", "b false reachable b:2377 r-b 0"},
		{"one of two is", "a:voter b:fresh c:fresh", "b false reachable b:2377 r-b 0"},
		{"beside a spare it has to vote", "a:voter b:standby c:fresh", ""},
		{"and does", "a:voter b:voter c:voter d:fresh,empty", ""},
		{"not one that died", "a:voter b:fresh,dead", ""},
		{"beside a dead voter there is no spare", "a:voter b:voter c:voter,dead d:fresh", "c false unreachable c:2377 r-c 0"},
		{"one that is not in yet", "a:voter b:out", ""},
		{"one that goes", "a:voter b:voter,worker c:voter", ""},
		{"and is out", "a:voter b:out,worker c:voter", "b none r-b 0"},
		{"and begins anew", "a:voter b:standby,new c:voter", "b false  b:2377 r-b2 0"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := show(group(t, tt.group)); got != tt.want {
				t.Errorf("written for %s:\n got %q\nwant %q", tt.group, got, tt.want)
			}
		})
	}

	// The demotion is over when the node shows its new certificate.
	v := group(t, "a:voter b:out,worker c:voter")
	db := storetest.New(t)
	for n := range v.Snapshot.Nodes.All() {
		n = n.Clone().(*object.Node)
		if n.ID == "b" {
			n.ManagerStatus, n.CertRole, n.Generation = nil, swarm.NodeRoleWorker, 70
		}
		db.Write(t, func(tx *store.Tx) { tx.Create(n) })
	}
	v.Snapshot = db.Snapshot()
	for shown, want := range map[uint64]string{0: "", 69: "", 70: "b none  70"} {
		v.Generation = func(string) (uint64, bool) { return shown, true }
		if got := show(v); got != want {
			t.Errorf("it shows generation %d: got %q, want %q", shown, got, want)
		}
	}
}

// TestPlan_ComesToRestAndKeepsTheQuorum takes groups of chance from step to step, and
// then asks whether what is shown of the managers is true.
func TestPlan_ComesToRestAndKeepsTheQuorum(t *testing.T) {
	needs.Slow(t)
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 1))
		pick := func(s ...string) string { return s[r.IntN(len(s))] }
		words := "n0:voter" + pick("", ",drained", ",worker")
		for i := range r.IntN(7) {
			words += fmt.Sprintf(" n%d:%s,%s,%s", i+1, pick("voter", "voter", "standby", "out"),
				pick("ready", "ready", "worker", "gone", "new", "drained"), pick("dead", "quiet", "behind", "fresh", "ready", "ready"))
		}
		v := group(t, strings.ReplaceAll(words, ",ready", ""))
		was := words
		for i := 0; ; i++ {
			s := roles.Plan(v)
			if s.Do == roles.Rest || s.Do == roles.Blocked {
				changes := roles.Statuses(v)
				if len(changes) == 0 {
					break
				}
				show(t, &v, changes)
				continue
			}
			if i > 50 {
				t.Fatalf("seed %d: no rest: %s; now %s", seed, was, s)
			}
			was += "; " + s.String()
			before := quorum(v)
			carryOut(&v, s)
			if before && !quorum(v) {
				t.Fatalf("seed %d: the quorum is lost: %s", seed, was)
			}
		}
		if diff := cmp.Diff(roles.Plan(v), roles.Plan(v)); diff != "" {
			t.Errorf("seed %d: two plans of the same differ:\n%s", seed, diff)
		}
		voters := 0
		for _, s := range v.Servers {
			if s.Voter {
				voters++
			}
		}
		if end := roles.Plan(v); end.Do == roles.Rest && quorum(v) {
			if voters%2 == 0 {
				t.Errorf("seed %d: %d voters at the end: %s", seed, voters, was)
			}
			if lie := untrue(v); lie != "" {
				t.Errorf("seed %d: %s: %s", seed, lie, was)
			}
		}
	}
}

// show writes what is to be said of nodes.
func show(t *testing.T, v *roles.View, changes []*object.Node) {
	t.Helper()
	db := storetest.New(t)
	db.Write(t, func(tx *store.Tx) {
		for n := range v.Snapshot.Nodes.All() {
			if i := slices.IndexFunc(changes, func(c *object.Node) bool { return c.ID == n.ID }); i >= 0 {
				n = changes[i]
			}
			tx.Create(n.Clone().(*object.Node))
		}
	})
	v.Snapshot = db.Snapshot()
}

// untrue is a set of managers that could go on by what is shown of them, and cannot
// by their votes.
func untrue(v roles.View) string {
	for set := range 1 << len(v.Servers) {
		up := map[string]bool{}
		voters, votes := 0, 0
		for i, s := range v.Servers {
			up[s.NodeID] = set&(1<<i) != 0
			if s.Voter {
				voters++
				if up[s.NodeID] {
					votes++
				}
			}
		}
		var shown tally
		for n := range v.Snapshot.Nodes.All() {
			if roles.Counts(n) {
				shown.add(n.ManagerStatus.Reachability, up[n.ID])
			}
		}
		if shown.most() && votes <= voters/2 {
			return fmt.Sprintf("%v are up, and %d of %d votes", up, votes, voters)
		}
	}
	return ""
}

// quorum reports whether the group can go on without who is silent.
func quorum(v roles.View) bool {
	voters, up := 0, 0
	for _, s := range v.Servers {
		if !s.Voter {
			continue
		}
		voters++
		if c, ok := v.Contacts[s.NodeID]; s.NodeID == v.Self || ok && v.Now.Sub(c.Last) < 5*time.Second {
			up++
		}
	}
	return up > voters/2
}

func carryOut(v *roles.View, s roles.Step) {
	var out []replica.Server
	for _, o := range v.Servers {
		if o.ID == s.ID {
			switch s.Do {
			case roles.Remove:
				continue
			case roles.Promote:
				o.Voter = true
			case roles.Demote:
				o.Voter = false
			default:
			}
		}
		out = append(out, o)
	}
	switch s.Do {
	case roles.Add:
		out = append(out, replica.Server{ID: s.ID, NodeID: s.NodeID})
		v.Contacts[s.NodeID] = replica.Contact{Last: v.Now, Match: 5000}
	case roles.Transfer:
		v.Self = s.NodeID
		for _, o := range v.Servers {
			if _, ok := v.Contacts[o.NodeID]; !ok {
				v.Contacts[o.NodeID] = replica.Contact{Last: v.Now, Match: 5000}
			}
		}
	default:
	}
	v.Servers = out
}

func TestDiscounted_ShowsNoMoreManagersThanWillVote(t *testing.T) {
	for words, want := range map[string]string{
		"b:voter a:voter,worker d:voter":                  "a:unknown",
		"b:voter a:voter,worker d:voter e:standby,missed": "a:unknown e:unreachable",
	} {
		v := group(t, words)
		var got []string
		for _, n := range roles.Discounted(v, roles.Plan(v)) {
			got = append(got, fmt.Sprint(n.ID, ":", n.ManagerStatus.Reachability))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", words, got, want)
		}
	}
}
