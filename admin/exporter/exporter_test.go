package exporter

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/pki/backup"
	"skep/store"
	"skep/store/holders"
	"skep/store/object"
	"skep/store/replica"
	"skep/store/storetest"
)

func task(id string, started int64, state container.ContainerState) Container {
	return Container{
		Name: "shop_web.1." + id, Labels: map[string]string{taskLabel: id, serviceLabel: "shop_web", stackLabel: "shop"},
		State: state, Started: time.Unix(started, 0), Measured: true, CPULimited: true, MemoryLimit: 9, Network: &container.NetworkStats{},
	}
}

// leader returns a sample that has every metric.
func leader() Sample {
	job := swarm.Service{ServiceStatus: &swarm.ServiceStatus{DesiredTasks: 3, RunningTasks: 2}}
	job.Spec.Name, job.Spec.Mode.ReplicatedJob = "job", &swarm.ReplicatedJob{}
	return Sample{
		Host: &Host{},
		Proxy: api.HTTPTraffic{
			Routes:  []api.RouteTraffic{{Service: "web"}},
			Running: true, Total: map[string]api.HTTPCounts{"web": {4: 3}}, Refused: map[string]uint64{"full": 1},
		},
		Disks: []problems.Disk{{Path: "/data", Main: true, Size: 1}, {Path: "/data/volumes", Size: 1}}, Certificate: &x509.Certificate{},
		Floating:     []holders.Status{{Address: "10.0.0.50", Holder: "m2", Epoch: 1}},
		Sites:        &api.HTTPStatus{Certificates: []api.HTTPCertificate{{Host: "a.test"}}},
		StateBackups: []backup.TargetStatus{{Target: "offsite", Last: &backup.Stored{}}},
		Facts: problems.Facts{
			Now: time.Unix(100, 0), Memory: new(problems.Memory),
			Nodes: []swarm.Node{{ID: "m2", ManagerStatus: &swarm.ManagerStatus{}}}, Services: []swarm.Service{job}, Network: &object.NetworkHealth{},
			Progress: map[string]problems.Progress{job.ID: {Schedule: &object.CronStatus{}}},
			Volumes: []api.Volume{{
				Name: "pg", Copies: []api.VolumeCopy{{Node: "w", Standby: true, Taken: time.Unix(1, 0)}},
				Failover: &api.FailoverStatus{}, LastFailover: &api.Failover{},
				Backup: &api.BackupStatus{Missing: true, Last: &api.VolumeBackup{}, Proved: &api.VolumeBackup{}},
			}},
		},
		Containers: []Container{
			task("a", 1, container.StateRunning), task("b", 2, container.StateRunning), task("c", 3, container.StateExited),
			{Name: "own", State: container.StateRestarting, Restarts: 4, Health: container.Unhealthy, Labels: map[string]string{stackLabel: "a\"\n\xff"}},
		},
		Networks:   Networks{Overlays: []Overlay{{ID: "n"}}, Node: &Conntrack{}, Mesh: &Conntrack{}},
		Membership: &Membership{Raft: &replica.Stats{Leading: true, Lag: map[string]uint64{"m2": 7}}, State: store.New().Snapshot()},
	}
}

func scrape(s Sample, err error) string {
	w := httptest.NewRecorder()
	take := func(context.Context) (Sample, error) { return s, err }
	Route(take, NewRecorder(), slog.New(slog.DiscardHandler)).Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", http.NoBody))
	return w.Body.String()
}

func TestMetrics_FollowPrometheusConventions(t *testing.T) {
	if found, err := promlint.New(strings.NewReader(scrape(leader(), nil))).Lint(); err != nil || len(found) > 0 {
		t.Error(found, err)
	}
}

func TestMetrics_ShowTheSample(t *testing.T) {
	follower := leader()
	follower.Membership.Raft.Leading = false
	unheard := leader()
	unheard.Facts.Services[0].ID = "job"
	unheard.Membership.State = storetest.New(t).Write(t, func(tx *store.Tx) {
		for id, state := range map[string]swarm.NodeState{"heard": swarm.NodeStateReady, "unheard": swarm.NodeStateUnknown} {
			tx.Create(&object.Node{Node: swarm.Node{ID: id, Status: swarm.NodeStatus{State: state}}})
			tx.Create(&object.Task{ID: id, ServiceID: "job", NodeID: id, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}})
		}
	})
	kept := leader()
	kept.Membership.State = storetest.New(t).Write(t, func(tx *store.Tx) {
		tx.Create(&object.Node{Node: swarm.Node{ID: "down", Status: swarm.NodeStatus{State: swarm.NodeStateDown}}})
		tx.Create(&object.Task{ID: "kept", ServiceID: "db", NodeID: "down", DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}})
	})
	for _, c := range []struct{ text, prefix, want string }{
		{scrape(leader(), nil), "skep_container_start_time_seconds{name=\"shop", `_web.1",service="shop_web",stack="shop"} 2`},
		{scrape(leader(), nil), "skep_container_restarts_total", `{name="own",stack="a\"\n?"} 4`},
		{scrape(leader(), nil), `skep_containers{state="running"}`, " 2"},
		{scrape(leader(), nil), "skep_raft_follower_lag_entries", `{node="m2"} 7`},
		{scrape(leader(), errors.New("no cgroup")), "skep_service_running_tasks", `{service="job"} 2`},
		{scrape(Sample{}, errors.New("no cgroup")), "skep_scrape_complete", " 0"},
		{scrape(unheard, nil), "skep_service_unknown_tasks", `{service="job"} 1`},
		{scrape(kept, nil), `skep_swarm_tasks{state="running"}`, " 0"},
		{scrape(kept, nil), `skep_swarm_tasks{state="pending"}`, " 1"},
		{scrape(leader(), nil), "skep_volume_backup_failed", `{volume="pg"} 1`},
		{scrape(leader(), nil), `skep_http_requests_total{service="web",code="5xx"}`, " 3"},
		{scrape(follower, nil), "skep_service", ""},
	} {
		got := ""
		for line := range strings.SplitSeq(c.text, "\n") {
			if rest, ok := strings.CutPrefix(line, c.prefix); ok {
				got += rest
			}
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.prefix, got, c.want)
		}
	}
}

func TestRecorder_CountsEachNewFailureOnce(t *testing.T) {
	s, r, began := store.New(), NewRecorder(), time.Now()
	for i, c := range []struct {
		task  string
		state swarm.TaskState
		after time.Duration
		want  uint64
	}{
		{"replayed", swarm.TaskStateFailed, -time.Hour, 0},
		{"a", swarm.TaskStateRunning, time.Second, 0},
		{"a", swarm.TaskStateFailed, time.Second, 1},
		{"a", swarm.TaskStateFailed, time.Minute, 1},
		{"b", swarm.TaskStateRejected, time.Minute, 2},
		{"c", swarm.TaskStateComplete, time.Minute, 2},
	} {
		before := s.Snapshot()
		tx, next := store.Begin(before), &object.Task{ID: c.task, ServiceID: "web", Status: swarm.TaskStatus{State: c.state}}
		if old, ok := before.Tasks.Get(c.task); ok {
			next.Meta = old.Meta
			tx.Update(next)
		} else {
			tx.Create(next)
		}
		command, err := tx.Encode(began.Add(c.after))
		if err = errors.Join(err, s.Apply(before.Index+1, command)); err != nil {
			t.Fatal(err)
		}
		r.countFailures(before, s.Since(before.Index), began)
		if got := r.failuresOf("web"); got != c.want {
			t.Errorf("step %d: got %d, want %d", i, got, c.want)
		}
	}
}
