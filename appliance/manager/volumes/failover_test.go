package volumes

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
	rules "skep/store/volumes"
)

// leased is a swarm of the managers a, b and c. Its volume is on a, and is ready to fail over to b.
type leased struct {
	v     *object.Volume
	nodes map[string]*object.Node
	// home and standby are what those nodes report, and leader is what the leader has promised.
	home, standby lease.State
	leader        lease.Hearing
	// shutdown is in the home's inventory.
	shutdown *rules.Shutdown
	// age is that of the inventories.
	age time.Duration
	// more adds further objects, and results are those of the background requests.
	more    func(*testing.T, *storetest.Local)
	results map[bgKey]bgResult
}

func (l *leased) Hearing(string, time.Time) lease.Hearing { return l.leader }

func newLeased() *leased {
	key := []byte("first")
	heard := lease.Hearing{Heard: ago(time.Second), Silence: time.Second}
	l := &leased{nodes: map[string]*object.Node{}, leader: heard}
	l.v = &object.Volume{
		ID: "id", Name: "pg", Home: "a", Epoch: 2, Options: map[string]string{"copies": "2", "every": "1m", "failover": "auto"},
		Copies: []object.VolumeCopy{{Node: "b", Epoch: 2, Taken: ago(time.Minute), Tried: ago(time.Second)}},
		Lease:  &object.VolumeLease{Standby: "b", Key: key, Held: true},
	}
	l.home = lease.State{Volume: "id", Term: lease.TermOf(key), Begun: true, Enforced: true}
	l.standby = lease.State{Volume: "id", Term: lease.TermOf(key), Hearing: heard}
	for _, id := range []string{"a", "b", "c"} {
		l.nodes[id] = new(world).node(id)
		l.nodes[id].ManagerStatus = &swarm.ManagerStatus{Addr: "192.0.2.1:2377"}
	}
	return l
}

// lose has the home down, and unheard for as long as a failover needs.
func (l *leased) lose() {
	l.nodes["a"].Status.State = swarm.NodeStateDown
	l.leader = lease.Hearing{Heard: ago(lease.Wait), Silence: lease.Wait}
	l.standby.Hearing = l.leader
}

// moving returns a change that begins a move to c. from is nil unless that restores a backup.
func moving(phase object.MovePhase, from *object.VolumeRestore) func(*leased) {
	return func(l *leased) { l.v.Move = &object.VolumeMove{ID: "m", To: "c", Phase: phase, Restore: from} }
}

func (l *leased) disks() *disks {
	d, ref, c := newDisks(), refOf(l.v), l.v.Copies[0]
	inventories := map[string]volumerpc.Inventory{
		"a": {Held: []volumerpc.Held{{Ref: ref, Role: volumerpc.Home, Size: 1000}}, Leases: []lease.State{l.home}, Shutdown: l.shutdown},
		"b": {Held: []volumerpc.Held{{Ref: volumerpc.Ref{ID: "id", Name: "pg", Epoch: c.Epoch}, Role: volumerpc.Copy, Taken: c.Taken}}, Leases: []lease.State{l.standby}},
		"c": {},
	}
	for id, inv := range inventories {
		if n := l.nodes[id]; n != nil && serves(n) {
			inv.Free = 1 << 30
			d.put(id, nodeInventory{Inventory: inv, began: 100, asked: noon.Add(-l.age)})
		}
	}
	return d
}

// outcome decides until nothing changes, and describes the lease, the readiness and the failover.
func (l *leased) outcome(t *testing.T) string {
	t.Helper()
	s, d := storetest.New(t), l.disks()
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.BaseFormat}) })
	s.Write(t, func(tx *store.Tx) {
		for _, n := range l.nodes {
			tx.Create(n)
		}
		tx.Create(l.v)
	})
	if l.more != nil {
		l.more(t, s)
	}
	for range 5 {
		r := newPass(s.Snapshot(), d, noon)
		r.results = forRevision(r, l.results)
		r.failovers.renewals = l
		r.failovers.newKey = func() []byte { return []byte("second") }
		if tx := r.decide(); !tx.Empty() {
			if _, err := s.Propose(t.Context(), tx); err != nil {
				t.Fatal(err)
			}
			continue
		}
		v, term := r.byID["id"], "no lease"
		if v.Lease != nil {
			term = string(v.Lease.Key) + map[bool]string{true: " ends"}[v.Lease.Ending] + map[bool]string{true: " is held"}[v.Lease.Held]
		}
		next := "ready"
		for _, e := range r.failovers.failoverRequests() {
			next = map[bool]string{true: "is dismissed", false: "fails over"}[e.plan.dismiss]
		}
		return term + ": " + cmp.Or(v.NoFailover, next)
	}
	t.Fatal("the decisions do not end")
	return ""
}

func TestUpdateLease_KeepsALeaseOnlyWhileAFailoverIsPossible(t *testing.T) {
	awayAfterLastSync := func(l *leased) {
		l.nodes["b"].Status.State = swarm.NodeStateDisconnected
		l.home.Notice = lease.Notice{Shutdown: true, Stopped: 1}
		l.shutdown = &rules.Shutdown{Stopped: map[string]int64{"id": 1}}
	}
	down := func(node string) func(*leased) {
		return func(l *leased) { l.nodes[node].Status.State = swarm.NodeStateDown }
	}
	for name, c := range map[string]struct {
		change func(*leased)
		want   string
	}{
		"the standby is away just after the last sync": {awayAfterLastSync, "first is held: its standby b is not up"},
		"a shutdown moves it without a lease": {func(l *leased) {
			l.v.Lease, l.home = nil, lease.State{}
			l.shutdown = &rules.Shutdown{Stopped: map[string]int64{"id": 1}}
		}, "no lease: volume pg is changing its home"},
		"all is well":       {func(*leased) {}, "first is held: ready"},
		"two managers":      {func(l *leased) { l.nodes["c"].ManagerStatus = nil }, "first ends: the swarm has fewer than three"},
		"the third is down": {down("c"), "first ends: too many managers are down"},
		"the third is stopped": {func(l *leased) {
			l.nodes["c"].Status = swarm.NodeStatus{State: swarm.NodeStateDisconnected, Message: string(object.NodeAway)}
		}, "first ends: too many managers are down"},
		"a worker's standby is needed for the quorum": {func(l *leased) {
			l.nodes["d"], l.nodes["a"].ManagerStatus = new(world).node("d"), nil
			l.nodes["d"].ManagerStatus = l.nodes["c"].ManagerStatus
			down("d")(l)
		}, "first ends: too many managers are down to keep a quorum without b"},
		"a move copies":               {moving(object.MoveCopying, nil), "first is held: ready"},
		"a restore downloads":         {moving(object.MoveCopying, new(object.VolumeRestore)), "first is held: ready"},
		"the home is drained":         {func(l *leased) { l.nodes["a"].Spec.Availability = swarm.NodeAvailabilityDrain }, "first is held: ready"},
		"a move stops the tasks":      {moving(object.MoveStopping, nil), "first ends: volume pg is changing its home"},
		"only the leader hears it":    {func(l *leased) { l.standby.Hearing.Silence = time.Minute }, "first ends"},
		"the copy is long behind":     {func(l *leased) { l.v.Copies[0].Taken = ago(time.Hour) }, "first ends: the copy of volume pg"},
		"the standby is down":         {down("b"), "first ends: too many managers are down"},
		"the standby is away":         {func(l *leased) { l.nodes["b"].Status.State = swarm.NodeStateDisconnected }, "first ends: its standby b is not up"},
		"maintenance":                 {func(l *leased) { l.nodes["a"].Spec.Labels = map[string]string{labelspec.Maintenance: "active"} }, "first is held: a was shut down or is in maintenance"},
		"it has just failed over":     {func(l *leased) { l.v.Copies[0].Epoch = 1 }, "first ends: b has no complete copy"},
		"the lease has lapsed":        {func(l *leased) { l.home.Lapsed = true }, "first ends: its failover lease is not active"},
		"no question arrives":         {func(l *leased) { l.leader.Silence = heartbeatTimeout }, "first ends: its failover lease is not active"},
		"it may just have lost power": {func(l *leased) { l.leader.Silence, l.age = heartbeatTimeout, time.Second }, "first is held: ready"},
		"the home has rebooted":       {func(l *leased) { l.home = lease.State{} }, "second: its failover lease is not active"},
		"the copy is old":             {func(l *leased) { l.v.Copies[0].Taken = ago(3 * time.Minute) }, "first is held: the copy of volume pg"},
		"the standby hears nothing":   {func(l *leased) { l.standby.Hearing = lease.Hearing{} }, "first is held: b has not heard from a"},
		"the option goes while the home's process is away": {func(l *leased) {
			l.v.Options = map[string]string{"copies": "2"}
			l.nodes["a"].Status.State = swarm.NodeStateDisconnected
		}, "first ends"},
	} {
		l := newLeased()
		c.change(l)
		if got := l.outcome(t); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestTakeovers_WaitForTheEndOfTheLease(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*leased)
		want   string
	}{
		"both are silent":                 {func(*leased) {}, "fails over"},
		"a move was copying":              {moving(object.MoveCopying, nil), "fails over"},
		"a user restores it elsewhere":    {moving(object.MoveCopying, new(object.VolumeRestore)), "is changing its home"},
		"the leader is new":               {func(l *leased) { l.leader = lease.Hearing{Silence: lease.Wait - 1} }, "ready"},
		"the new leader has waited":       {func(l *leased) { l.leader = lease.Hearing{Silence: lease.Wait} }, "fails over"},
		"the standby has promised later":  {func(l *leased) { l.standby.Hearing.Silence-- }, "ready"},
		"the silences are not the same":   {func(l *leased) { l.age = time.Second }, "ready"},
		"the standby hears the home":      {func(l *leased) { l.standby.Hearing.Silence = time.Second }, "b still receives heartbeats from a"},
		"both hear the home":              {func(l *leased) { l.standby.Hearing.Silence, l.leader.Silence = time.Second, time.Second }, "still receives heartbeats from a"},
		"the standby may have waived":     {func(l *leased) { l.standby = lease.State{} }, "first ends: its standby b was shut down"},
		"the standby has rebooted":        {func(l *leased) { l.standby.Hearing = lease.Hearing{} }, "b has not heard from a"},
		"the home is only away":           {func(l *leased) { l.nodes["a"].Status.State = swarm.NodeStateDisconnected }, "ready"},
		"the home has left":               {func(l *leased) { l.nodes["a"].Status.Message = string(object.NodeLeft) }, "a was shut down"},
		"the home was never fenced":       {func(l *leased) { l.v.Lease.Held = false }, "lease is not active"},
		"it ran on without a leader":      {func(l *leased) { l.leader.Heard, l.v.Copies[0].Taken = 0, ago(time.Hour) }, "older than max_loss"},
		"a former leader found it behind": {func(l *leased) { l.leader.Heard, l.v.Lease.Behind = 0, true }, "older than max_loss"},
		"it is in maintenance":            {func(l *leased) { l.nodes["a"].Spec.Labels = map[string]string{labelspec.Maintenance: "active"} }, "maintenance"},
		"the standby is drained":          {func(l *leased) { l.nodes["b"].Spec.Availability = swarm.NodeAvailabilityDrain }, "does not accept tasks"},
	} {
		l := newLeased()
		l.lose()
		c.change(l)
		if got := l.outcome(t); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestVerdict_FollowsWhatTheHomeHasSaid(t *testing.T) {
	const lacks = "is missing the last writes"
	copied := newLeased().v.Copies[0].Taken
	for name, c := range map[string]struct {
		// toStandby is heard only by the standby, and toBoth by the leader, too.
		toStandby, toBoth lease.Notice
		// down is for how long the home has been silent, or 0.
		down             time.Duration
		maintenance      bool
		after, copyIsOld string
		want             string
	}{
		"no leader has heard of the shutdown": {toStandby: lease.Notice{Shutdown: true}, down: time.Hour, want: lacks},
		"the last sync has not arrived":       {toBoth: lease.Notice{Shutdown: true, Stopped: copied + 1}, down: time.Hour, maintenance: true, want: lacks},
		"a reboot is not waited for":          {toStandby: lease.Notice{Shutdown: true, Stopped: copied}, down: lease.Wait, maintenance: true, want: "fails over"},
		"unless the option says so":           {toBoth: lease.Notice{Shutdown: true, Stopped: copied}, down: time.Minute, maintenance: true, after: "2m", want: "ready"},
		"but not for ever":                    {toBoth: lease.Notice{Shutdown: true, Stopped: copied}, down: time.Minute, maintenance: true, after: "1m", want: "fails over"},
		"the option delays a failover":        {down: time.Minute, after: "2m", want: "ready"},
		"the option does not cut the lease":   {down: 20 * time.Second, after: "1s", want: "ready"},
		"a failed disk":                       {toBoth: lease.Notice{DiskFailed: ago(5 * time.Second)}, want: "is dismissed"},
		"a failed disk and the option":        {toBoth: lease.Notice{DiskFailed: ago(5 * time.Second)}, after: "1m", want: "ready"},
		"it is powered off for a new disk":    {toBoth: lease.Notice{DiskFailed: ago(time.Minute), Shutdown: true}, down: 45 * time.Second, maintenance: true, after: "45s", want: "fails over"},
		"its tasks are dead":                  {toBoth: lease.Notice{DiskFailed: ago(5 * time.Second), Released: true}, want: "fails over"},
		"the disk has recovered":              {toStandby: lease.Notice{DiskFailed: ago(time.Minute)}, want: "ready"},
		"the copy was too old before":         {toBoth: lease.Notice{DiskFailed: ago(5 * time.Second)}, copyIsOld: "3m", want: "older than max_loss"},
		"the copy has aged since":             {toBoth: lease.Notice{DiskFailed: ago(9 * time.Minute)}, copyIsOld: "10m", want: "is dismissed"},
	} {
		l := newLeased()
		if c.down > 0 {
			l.lose()
			l.leader.Silence, l.standby.Hearing.Silence = c.down, c.down
		}
		l.leader.Notice, l.standby.Hearing.Notice = c.toBoth, c.toBoth.With(c.toStandby)
		if c.maintenance {
			l.nodes["a"].Spec.Labels = map[string]string{labelspec.Maintenance: "active"}
		}
		if c.after != "" {
			l.v.Options["failover_after"] = c.after
		}
		if age, err := time.ParseDuration(c.copyIsOld); err == nil {
			l.v.Copies[0].Taken = ago(age)
		}
		if got := l.outcome(t); !strings.HasPrefix(got, "first is held") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestUnready_WhileTheCopiesOfAGroupShowDifferentInstants(t *testing.T) {
	for _, c := range []struct {
		apart int64
		lost  bool
		want  string
	}{{}, {apart: 1, want: "the copies of the volumes pg and wal on b are not yet from the same point in time"}, {apart: 1, lost: true}} {
		l, s := newLeased(), storetest.New(t)
		if c.lost {
			l.lose()
		}
		wal := object.Copy(l.v)
		wal.ID, wal.Name = "id2", "wal"
		wal.Copies[0].Taken += c.apart
		snap := s.Write(t, func(tx *store.Tx) {
			tx.Create(l.nodes["a"])
			tx.Create(l.nodes["b"])
		})
		d := l.disks()
		standby := d.inventories["b"]
		standby.Leases = append(standby.Leases, lease.State{Volume: "id2", Term: l.standby.Term, Hearing: l.standby.Hearing})
		d.inventories["b"] = standby
		g := &newPass(snap, d, noon).failovers
		g.renewals = l
		if got := g.whyLeaseNotReady([]*object.Volume{l.v, wal}); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestTakeover_PromotesOnlyOneInstantWithinMaxLoss(t *testing.T) {
	l := newLeased()
	l.lose()
	s, wal := storetest.New(t), object.Copy(l.v)
	wal.ID, wal.Name = "id2", "wal"
	spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}}}
	spec.Name, spec.TaskTemplate.ContainerSpec = "db", &swarm.ContainerSpec{Image: "img", Mounts: []mount.Mount{
		{Type: mount.TypeVolume, Source: "pg", Target: "/pg"}, {Type: mount.TypeVolume, Source: "wal", Target: "/wal"},
	}}
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.BaseFormat}) })
	snap := s.Write(t, func(tx *store.Tx) {
		for _, o := range []object.Object{l.nodes["a"], l.nodes["b"], l.v, wal} {
			tx.Create(o)
		}
		store.CreateService(tx, spec, nil)
	})
	dirOf := func(v *object.Volume, role rules.Role, age time.Duration) rules.DataDir {
		return rules.DataDir{Node: "b", Key: fmt.Sprint(v.ID, role, age), Role: role, ID: v.ID, Name: v.Name, Epoch: 2, Whole: true, Taken: ago(age)}
	}
	for name, c := range map[string]struct {
		dirs []rules.DataDir
		want string
	}{
		"one instant":            {[]rules.DataDir{dirOf(l.v, rules.Copy, time.Minute), dirOf(wal, rules.Copy, time.Minute)}, ""},
		"lost within a sync":     {[]rules.DataDir{dirOf(l.v, rules.Copy, 0), dirOf(l.v, rules.Earlier, time.Minute), dirOf(wal, rules.Copy, time.Minute)}, ""},
		"no state before":        {[]rules.DataDir{dirOf(l.v, rules.Copy, 0), dirOf(wal, rules.Copy, time.Minute)}, "pg and wal from the same point in time"},
		"too old":                {[]rules.DataDir{dirOf(l.v, rules.Copy, time.Hour), dirOf(wal, rules.Copy, time.Hour)}, "that is recent enough for max_loss"},
		"one was only set aside": {[]rules.DataDir{dirOf(l.v, rules.Copy, 0), dirOf(wal, rules.Aside, 0)}, "no copy of volume wal"},
	} {
		group := []*object.Volume{rules.Named(snap, "pg"), rules.Named(snap, "wal")}
		_, err := (&failoverPlan{group: group, heard: ago(0), oldest: ago(2 * time.Minute)}).promote(snap, c.dirs, noon)
		if got := errorText(err); !strings.Contains(got, c.want) || c.want == "" && err != nil {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A swarm that was restored from a backup has forgotten the lease under which a home still runs.
func TestLeaseErrands_LeaveAStandbyThatKeepsAHomeAlive(t *testing.T) {
	for home, want := range map[swarm.NodeState]string{swarm.NodeStateUnknown: "", swarm.NodeStateReady: "a"} {
		l := newLeased()
		l.v.Lease, l.nodes["a"].Status.State = nil, home
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.BaseFormat}) })
		snap := s.Write(t, func(tx *store.Tx) { tx.Create(l.v) })
		got := ""
		for _, e := range newPass(snap, l.disks(), noon).failovers.leaseRequests() {
			got += e.node
		}
		if got != want {
			t.Errorf("with a home that is %s, the lease ends on %q, want %q", home, got, want)
		}
	}
}

func TestNoteUnready_AddsUpReadinessThatComesAndGoes(t *testing.T) {
	for name, c := range map[string]struct {
		unready, ready time.Duration
		want           func(time.Duration) bool
	}{
		"mostly not ready": {50 * time.Second, 10 * time.Second, func(d time.Duration) bool { return d > 5*time.Minute }},
		"mostly ready":     {10 * time.Second, 50 * time.Second, func(d time.Duration) bool { return d == 10*time.Second }},
		"long mended":      {24 * time.Hour, 10 * time.Minute, func(d time.Duration) bool { return d == 24*time.Hour }},
	} {
		g, v := &failoverPlanner{clock: new(clock)}, new(object.Volume)
		g.now = noon
		for range 30 {
			g.noteUnready(v, "")
			g.now = g.now.Add(c.ready)
			g.noteUnready(v, "")
			g.noteUnready(v, "its copy is old")
			g.now = g.now.Add(c.unready)
			g.noteUnready(v, "its standby is down")
		}
		if got := g.now.Sub(time.Unix(0, v.NoFailoverSince)); !c.want(got) {
			t.Errorf("%s: it counts as not ready for %s", name, got)
		}
	}
}
