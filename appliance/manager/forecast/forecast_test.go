package forecast

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/rebalancer"
	leader "skep/appliance/manager/volumes"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func mounts(kind mount.Type, source string) option {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: kind, Source: source, Target: "/data"}}
	}
}

func global(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }

func job(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}} }

func nightly(s *swarm.ServiceSpec) { s.Labels = map[string]string{labelspec.Cron: "0 3 * * *"} }

func noRestart(s *swarm.ServiceSpec) {
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
}

type setup func(*testSwarm)

// app creates a service, whose first task goes to m1.
func app(replicas uint64, options ...option) setup {
	return func(s *testSwarm) { s.service("app", replicas, options...) }
}

func down(node string) setup { return func(s *testSwarm) { s.down(node) } }

func lowDisk(nodes ...string) setup {
	return func(s *testSwarm) {
		for _, name := range nodes {
			n := object.Copy(s.node(name))
			n.Description.Engine.Labels = map[string]string{labelspec.LowDisk: "true"}
			s.write(func(tx *store.Tx) { tx.Update(n) })
		}
	}
}

func byID(spec *swarm.ServiceSpec) {
	spec.TaskTemplate.ContainerSpec.Image = "sha256:" + strings.Repeat("a", 64)
}

func image(i Image) setup {
	return func(s *testSwarm) {
		i.Nodes = Holders(s.Snapshot(), i.Nodes)
		s.facts.Images = map[string]Image{"127.0.0.1:1/app": i}
	}
}

func address(candidates ...string) setup {
	return func(s *testSwarm) { s.create(&object.Address{ID: "10.0.0.50", Holder: "m1", Candidates: candidates}) }
}

func config(s *swarm.ServiceSpec) {
	s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/srv/conf", Target: "/conf", ReadOnly: true}}
}

// without has all nodes answer, and these say that they lack the source of config.
func without(nodes ...string) setup {
	return func(s *testSwarm) {
		s.facts.Missing = map[string][]string{"m1": nil, "m2": nil, "m3": nil}
		for _, name := range nodes {
			s.facts.Missing[name] = []string{"/srv/conf"}
		}
	}
}

func site(constraints ...string) setup {
	return func(s *testSwarm) {
		s.create(&object.Proxy{ID: object.ProxyID, Enabled: true, Constraints: constraints})
	}
}

func routed(s *swarm.ServiceSpec) {
	s.Labels = map[string]string{"skep.http.host": "shop.test", "skep.http.port": "80"}
}

// dns points the site to the managers with these numbers.
func dns(managers ...byte) setup {
	return func(s *testSwarm) {
		s.facts.DNS = map[string][]netip.Addr{}
		for _, i := range managers {
			n, addr := object.Copy(s.node(fmt.Sprint("m", i))), netip.AddrFrom4([4]byte{10, 0, 0, i})
			n.Status.Addr = addr.String()
			s.write(func(tx *store.Tx) { tx.Update(n) })
			s.facts.DNS["shop.test"] = append(s.facts.DNS["shop.test"], addr)
		}
	}
}

func hidden(unreached ...string) setup {
	return func(s *testSwarm) {
		s.join("w1")
		s.facts.Unreached = map[string][]string{"w1": unreached}
	}
}

func relayed(managers ...string) setup {
	return func(s *testSwarm) {
		s.join("w1")
		s.facts.Relayed = map[string][]string{"w1": managers}
	}
}

func addressAtWorker(s *testSwarm) {
	s.create(&object.Address{ID: "10.0.0.50", Holder: "w1", Candidates: []string{"w1"}})
}

func atWorker(v object.Volume) object.Volume {
	v.Home = "w1"
	return v
}

func autolock(s *testSwarm) {
	c := object.Copy(s.Snapshot().Cluster())
	c.Spec.EncryptionConfig.AutoLockManagers = true
	s.write(func(tx *store.Tx) { tx.Update(c) })
}

// database creates the service app with the volume v, on m1 unless it has a home.
func database(v object.Volume, options ...option) setup {
	return func(s *testSwarm) {
		v.ID, v.Name, v.Home, v.Epoch = "v", "pg", cmp.Or(v.Home, "m1"), 1
		s.create(&v)
		s.service("app", 1, append(options, mounts(mount.TypeVolume, "pg"))...)
	}
}

func (s *testSwarm) forecast(state *store.Snapshot, node string) string {
	f := s.facts
	f.State, f.Now = state, s.now
	f.Foresee = leader.Foresee
	n, _ := state.Nodes.Get(node)
	l, err := IfLost(s.tb.Context(), f, n)
	if err != nil {
		s.tb.Error(err)
	}
	lines := append([]string{string(l.Outcome)}, l.Notes...)
	for _, e := range l.Effects {
		lines = append(lines, fmt.Sprintf("%s %s: %s", e.Name, e.Outcome, e.Reason))
	}
	for _, d := range l.Data {
		lines = append(lines, fmt.Sprintf("%s %s loses %s", d.Type, d.Name, d.Lost))
	}
	return strings.Join(lines, "\n") + fmt.Sprint("\nunaffected ", l.Unaffected)
}

func TestIfLost_SaysWhatThePlansDo(t *testing.T) {
	ago := func(d time.Duration) int64 { return newSwarm(t).now.Add(-d).UnixNano() }
	copies := []object.VolumeCopy{{Node: "m3", Epoch: 1, Taken: ago(40 * time.Second)}}
	backup := &object.Backup{Taken: ago(9 * time.Hour)}
	ready := object.Volume{Copies: copies, Options: map[string]string{"copies": "2", "failover": "auto"}, Lease: &object.VolumeLease{Standby: "m3", Held: true}}
	behind := ready
	behind.NoFailover = "the copy is too old"
	here := constraint("node.hostname==m1")
	for name, tt := range map[string]struct {
		with []setup
		want string
	}{
		"elsewhere":            {[]setup{app(1, constraint("node.hostname==m2"))}, `^continues\n.*2 of 3 managers keep.*unaffected \[app`},
		"replicas":             {[]setup{app(2)}, `^continues.*app continues: keeps 1 task; restarts 1 task on m3\n`},
		"one task":             {[]setup{app(1)}, `^recovers\napp recovers: restarts 1 task on m2\n`},
		"constraint":           {[]setup{app(1, here)}, `^waits\napp waits: .*constraints`},
		"reservation":          {[]setup{app(3, reserve(3e9))}, `app continues: keeps 2 tasks; lacks 1 task: .*insufficient`},
		"host port":            {[]setup{app(3, publish(80, swarm.PortConfigPublishModeHost))}, `lacks 1 task: .*port`},
		"no restart":           {[]setup{app(1, noRestart)}, `app waits: its restart policy`},
		"global":               {[]setup{app(0, global)}, `app continues: keeps 2 tasks\n`},
		"global on one":        {[]setup{app(0, global, here)}, `app waits: it runs on no other node`},
		"running job":          {[]setup{app(0, job)}, `app recovers`},
		"cron":                 {[]setup{app(0, job, nightly)}, `unaffected \[app`},
		"pinned cron":          {[]setup{app(0, job, nightly, here)}, `app waits: its next run cannot start: no other node is suitable`},
		"cron's image":         {[]setup{app(0, job, nightly), image(Image{Nodes: []string{"m1"}})}, `next run .* image`},
		"no quorum":            {[]setup{app(2), down("m3")}, `^waits\n waits: 1 of 3 .*app continues: keeps 1 task; lacks 1 task: tasks are not replaced`},
		"already down":         {[]setup{app(1, constraint("node.hostname==m3")), down("m3")}, `app has no running task now.*unaffected \[\]`},
		"autolock":             {[]setup{autolock}, `skep swarm unlock`},
		"local volume":         {[]setup{app(1, mounts(mount.TypeVolume, "d"))}, `^waits\napp waits: waiting for node m1, which has volume d.*local volume d loses all`},
		"folder":               {[]setup{app(1, mounts(mount.TypeBind, "/srv/d"))}, `which has directory /srv/d.*folder /srv/d loses all`},
		"only path":            {[]setup{app(1, config), without("m2", "m3")}, `^waits\napp waits: no other suitable node has /srv/conf`},
		"second path":          {[]setup{app(1, config), without("m3")}, `^recovers\napp recovers: restarts 1 task on m2\n`},
		"only image":           {[]setup{app(1), image(Image{Nodes: []string{"m1"}})}, `app waits: no other node has its image.*image \S+ loses all`},
		"image by ID":          {[]setup{app(1, byID)}, `app waits: .* specified by ID`},
		"pulled image":         {[]setup{app(1), image(Image{Nodes: []string{"m1"}, InRegistry: true})}, `app recovers: .*if the registry`},
		"copied image":         {[]setup{app(1), image(Image{Nodes: []string{"m1", "m3"}})}, `app recovers: restarts 1 task on m2\n`},
		"low disk":             {[]setup{app(1), lowDisk("m2")}, `app recovers: restarts 1 task on m3\n`},
		"low disks":            {[]setup{app(1), lowDisk("m2", "m3")}, `on m2; if its image fits on m2`},
		"low, but there":       {[]setup{app(1), lowDisk("m2", "m3"), image(Image{Nodes: []string{"m1", "m3", "m2"}})}, `1 task on m2\n`},
		"low, but apart":       {[]setup{app(2), lowDisk("m3")}, `restarts 1 task on m3; if its image fits`},
		"bare volume":          {[]setup{database(object.Volume{})}, `app waits: volume pg has no copy.*volume pg loses all`},
		"vacant volume":        {[]setup{database(object.Volume{Vacant: ago(time.Minute)})}, `app recovers.*quorum\nunaffected`},
		"backup":               {[]setup{database(object.Volume{Backup: object.BackupStatus{Last: backup}})}, `since its last backup, 9 hours ago`},
		"backup on its disk":   {[]setup{database(object.Volume{Backup: object.BackupStatus{Last: &object.Backup{ID: "b", Node: "m1", SameDisk: true, Taken: backup.Taken}}})}, `pg loses all`},
		"damaged backup":       {[]setup{database(object.Volume{Backup: object.BackupStatus{Last: backup, Damage: "a pack"}})}, `pg loses all`},
		"copy":                 {[]setup{database(object.Volume{Copies: copies})}, `app waits: .*promote pg.*since its last copy, 40 seconds ago`},
		"copy is down":         {[]setup{database(object.Volume{Copies: copies}), down("m3")}, `pg loses all`},
		"failover":             {[]setup{database(ready)}, `app recovers: restarts 1 task on m3; volume pg fails over.*40 seconds ago`},
		"old standby":          {[]setup{database(behind)}, `app waits: volume pg cannot fail over: the copy is too old`},
		"unfit standby":        {[]setup{database(ready, here)}, `app waits: volume pg cannot fail over: m3 is not eligible`},
		"nobody decides":       {[]setup{database(ready), down("m2")}, `app waits: tasks are not replaced`},
		"address":              {[]setup{address("m1", "m3")}, `50 recovers: it moves to m3`},
		"lone address":         {[]setup{address("m1")}, `50 waits: no other node`},
		"stuck address":        {[]setup{address("m1", "m3"), down("m2")}, `50 waits: it cannot move`},
		"site, no DNS":         {[]setup{site(), app(2, routed)}, `^continues.*shop.test continues: visitors reach it on m2, m3, but only if DNS`},
		"site at a lost node":  {[]setup{site(), app(2, routed), dns(1)}, `^waits\nshop.test waits: its DNS record points to m1: change that to m2, m3`},
		"site at all nodes":    {[]setup{site(), app(2, routed), dns(1, 2, 3)}, `^continues.*on m2, m3, but some cannot connect until you remove the DNS record of m1`},
		"site at another node": {[]setup{site(), app(2, routed), dns(2)}, `shop.test continues: visitors reach it on m2, m3\n`},
		"only proxy":           {[]setup{site("node.hostname==m1"), app(2, routed)}, `^waits\nshop.test waits: no other node runs the proxy`},
		"floating site":        {[]setup{site(), app(2, routed), address("m1", "m3")}, `shop.test recovers: visitors reach it at 10.0.0.50: it moves to m3`},
		"unused address":       {[]setup{site(), app(2, routed), address("m1", "m3"), dns(1)}, `shop.test waits: its DNS record`},
		"site of a lost task":  {[]setup{site(), app(1, routed, here), dns(2)}, `shop.test waits: it depends on service app; visitors reach`},
		"hidden worker":        {[]setup{hidden("m2", "m3"), app(1, constraint("node.role==worker"))}, `w1 waits: it cannot reach any other manager\napp waits`},
		"hidden address":       {[]setup{hidden("m2", "m3"), addressAtWorker}, `50 waits: no other node`},
		"hidden home":          {[]setup{hidden("m2", "m3"), database(atWorker(ready))}, `app recovers: .*pg fails over.*40 seconds ago`},
		"only relay":           {[]setup{relayed("m2", "m3")}, `w1 waits: its tasks keep running, but`},
		"second relay":         {[]setup{relayed("m2")}, `^continues`},
		"half hidden":          {[]setup{hidden("m3")}, `w1 waits: it is cut off if m3 becomes`},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSwarm(t, "m1", "m2", "m3")
			for _, do := range tt.with {
				do(s)
			}
			before := storetest.Digest(s.Snapshot())
			if got := s.forecast(s.Snapshot(), "m1"); !regexp.MustCompile("(?s)" + tt.want).MatchString(got) {
				t.Errorf("got\n%s\nwant %s", got, tt.want)
			}
			if storetest.Digest(s.Snapshot()) != before {
				t.Error("the state has changed")
			}
		})
	}
}

func TestIfLost_OnlyTasksThatMoveLeaveDataBehind(t *testing.T) {
	data := mounts(mount.TypeVolume, "d")
	anywhere := func(s *swarm.ServiceSpec) { s.Labels = map[string]string{labelspec.Anywhere: "d"} }
	stop := func(s *testSwarm) {
		for task := range s.Snapshot().Tasks.All() {
			task = object.Copy(task)
			task.DesiredState = swarm.TaskStateShutdown
			s.write(func(tx *store.Tx) { tx.Update(task) })
		}
	}
	for name, tt := range map[string]struct {
		with []setup
		want string
	}{
		"replicas": {[]setup{app(2, data)}, "d; "},
		"one task": {[]setup{app(1, data)}, "; d"},
		"global":   {[]setup{app(0, global, data)}, "; "},
		"anywhere": {[]setup{app(1, anywhere, data)}, "; "},
		"pinned":   {[]setup{app(2, constraint("node.hostname==m1"), data)}, "; "},
		"ended":    {[]setup{app(1, noRestart, data), stop}, "; "},
	} {
		s := newSwarm(t, "m1", "w1")
		for _, do := range tt.with {
			do(s)
		}
		l, err := IfLost(t.Context(), Facts{State: s.Snapshot(), Now: s.now, Foresee: leader.Foresee}, s.node("m1"))
		if got := strings.Join(l.LeftBehind, " ") + "; " + strings.Join(l.Staying, " "); err != nil || got != tt.want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, tt.want)
		}
	}
}

func TestIfLost_RunsBesideChangesOfTheStore(t *testing.T) {
	s := newSwarm(t, "m1", "w1", "w2")
	s.service("app", 90)
	state := s.Snapshot()
	want := s.forecast(state, "w1")
	var asking sync.WaitGroup
	for range 4 {
		asking.Go(func() {
			if got := s.forecast(state, "w1"); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
	s.service("other", 90)
	asking.Wait()
	if got := s.Snapshot().Tasks.Len(); got != 180 {
		t.Errorf("the store has %d tasks", got)
	}
}

func TestCrowded_NamesOnlyReplicasThatCouldLongHaveBeenSpread(t *testing.T) {
	s := newSwarm(t, "m1")
	s.service("app", 2)
	s.service("single", 1)
	s.service("pinned", 2, constraint("node.role==manager"))
	s.service("data", 2, mounts(mount.TypeVolume, "d"))
	expect := func(after time.Duration, want string) {
		t.Helper()
		s.now = s.now.Add(after)
		var got []string
		for id, node := range rebalancer.Crowded(s.Snapshot(), s.now) {
			svc, _ := s.Snapshot().Services.Get(id)
			got = append(got, svc.Spec.Name, node)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q; want %q", got, want)
		}
	}
	expect(time.Hour, "")
	s.join("w1")
	s.service("spread", 2)
	expect(10*time.Minute, "")
	expect(10*time.Minute, "app m1")
	s.down("w1")
	expect(time.Hour, "")
}
