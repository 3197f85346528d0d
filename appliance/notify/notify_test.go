package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// world is a swarm with the managers m1 and m2, and the servers of its notifiers.
type world struct {
	t      *testing.T
	store  *storetest.Local
	leader atomic.Value // its name, or ""
	broken atomic.Bool  // a service lacks its task
	hangs  atomic.Bool  // the server "bad" does not answer
	even   atomic.Bool  // a problem that may stay
	warns  atomic.Bool  // a node has a warning
	looks  atomic.Int64

	mu    sync.Mutex
	posts map[string][]string // titles, by server
}

func inWorld(t *testing.T, do func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, store: storetest.New(t), posts: map[string][]string{}}
		w.store.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{Format: object.CurrentFormat}) })
		w.leader.Store("m1")
		ctx, cancel := context.WithCancel(t.Context())
		var managers sync.WaitGroup
		for _, name := range []string{"m1", "m2"} {
			s := &Service{Name: func() string { return name }, Facts: w.facts, Transport: w, Logger: slog.New(slog.DiscardHandler)}
			s.Role = func() (leads, hasLeader bool) {
				w.looks.Add(1)
				return w.leader.Load() == name, w.leader.Load() != ""
			}
			managers.Go(func() { _ = s.Run(ctx, w.store) })
		}
		defer managers.Wait()
		defer cancel()
		do(w)
	})
}

func (w *world) facts(context.Context) problems.Facts {
	f := problems.Facts{Info: swarm.Info{LocalNodeState: swarm.LocalNodeStateActive}}
	state := w.store.Snapshot()
	f.Checks = append(f.Checks, func(f problems.Facts) []problems.Problem { return Problems(f, state) })
	f.Now = time.Now()
	f.Acknowledged = w.store.Snapshot().Cluster().Acknowledged
	if w.warns.Load() {
		f.Own = []problems.Problem{problems.New(problems.GossipOff, "", "no port")}
	}
	if w.even.Load() {
		m := swarm.Node{Status: swarm.NodeStatus{State: "ready"}, ManagerStatus: &swarm.ManagerStatus{Reachability: "reachable"}}
		f.Nodes = []swarm.Node{m, m}
	}
	if w.broken.Load() {
		f.Services = []swarm.Service{{ServiceStatus: &swarm.ServiceStatus{DesiredTasks: 1}}}
	}
	return f
}

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Host == "only-get" && r.Method != http.MethodGet {
		return &http.Response{StatusCode: http.StatusMethodNotAllowed, Body: http.NoBody}, nil
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	m := message{Title: cmp.Or(string(body), r.Method)}
	if r.Header.Get("Content-Type") == "application/json" {
		if err = json.Unmarshal(body, &m); err != nil {
			return nil, err
		}
	}
	w.mu.Lock()
	w.posts[r.Host] = append(w.posts[r.Host], strings.TrimPrefix(m.Title, "Skep on "))
	w.mu.Unlock()
	if r.Host == "bad" && w.hangs.Load() {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	if after, isBusy := strings.CutPrefix(r.Host, "busy-"); isBusy {
		return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {after}}, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("ok"))}, nil
}

func TestRun_WaitsAsLongAsABusyServerAsks(t *testing.T) {
	for server, pause := range map[string]time.Duration{"busy-900": 15 * time.Minute, "busy-99999999999": maxRetryAfter} {
		inWorld(t, func(w *world) {
			w.broken.Store(true)
			w.add(server)
			if got := w.pass(pause, server); len(got) != 1 {
				t.Errorf("%s got %d posts before it was ready", server, len(got))
			}
			if got := w.pass(2*time.Minute, server); len(got) != 1 {
				t.Errorf("%s got %d posts once it was ready", server, len(got))
			}
		})
	}
}

func (w *world) add(name string) {
	w.store.Write(w.t, func(tx *store.Tx) {
		tx.Create(&object.Notifier{ID: name, Name: name, Format: formatJSON, URL: fmt.Sprintf("http://%s/sesame", name)})
	})
}

// pass lets simulated time pass, and returns what a server has got since the last call.
func (w *world) pass(d time.Duration, server string) []string {
	time.Sleep(d)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	got := w.posts[server]
	delete(w.posts, server)
	return got
}

func (w *world) expect(d time.Duration, server string, want ...string) {
	w.t.Helper()
	if got := w.pass(d, server); !slices.Equal(got, want) {
		w.t.Errorf("%s got %q, want %q", server, got, want)
	}
}

func TestRun_DoesNothingWithoutANotifier(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(time.Hour, "good")
		if n := w.looks.Load(); n > 0 {
			t.Errorf("%d looks before the first notifier", n)
		}
		w.add("good")
		w.expect(time.Minute, "good")
		w.store.Write(t, func(tx *store.Tx) { tx.Delete(named(tx.Base(), "good")) })
		w.expect(time.Minute, "good")
		before := w.looks.Load()
		w.expect(time.Hour, "good")
		if n := w.looks.Load(); before == 0 || n != before {
			t.Errorf("%d looks with a notifier, and %d after it", before, n-before)
		}
	})
}

func TestRun_ANewLeaderGoesOnFromTheRecord(t *testing.T) {
	inWorld(t, func(w *world) {
		w.broken.Store(true)
		w.add("good")
		w.expect(59*time.Second, "good")
		w.expect(7*time.Second, "good", "m1: 1 new problem")
		w.leader.Store("m2")
		w.expect(time.Hour, "good")
		w.broken.Store(false)
		w.expect(2*time.Minute, "good", "m2: 1 resolved")
		w.leader.Store("m1")
		w.expect(time.Hour, "good")
	})
}

func TestRun_AFailingNotifierIsRetriedAndHoldsUpNoOther(t *testing.T) {
	inWorld(t, func(w *world) {
		w.broken.Store(true)
		w.hangs.Store(true)
		w.add("bad")
		w.add("good")
		w.expect(66*time.Second, "good", "m1: 1 new problem")
		w.expect(2*time.Minute, "good", "m1: 1 new problem") // that of the other notifier
		all := problems.Find(w.facts(t.Context()))
		if text := fmt.Sprint(all); !strings.Contains(text, "http://bad did not respond within 10s") || strings.Contains(text, "sesame") {
			t.Errorf("the problems are %s", text)
		}
		if tries := len(w.pass(time.Hour, "bad")); tries < 12 || tries > 18 {
			t.Errorf("%d tries in an hour", tries)
		}
		w.broken.Store(false)
		w.pass(10*time.Minute, "bad")
		w.hangs.Store(false)
		w.expect(time.Hour, "bad", "m1: alerts work again")
		w.expect(0, "good", "m1: 1 resolved", "m1: 1 resolved")
		if all = problems.Find(w.facts(t.Context())); len(all) > 0 {
			t.Errorf("the problems are %v", all)
		}
	})
}

func TestRun_ManagersPostTheLossOfTheLeader(t *testing.T) {
	inWorld(t, func(w *world) {
		w.broken.Store(true)
		w.add("good")
		w.expect(2*time.Minute, "good", "m1: 1 new problem")
		for _, step := range []struct{ leader, want string }{{"", "1 new problem"}, {"m2", "1 resolved"}} {
			w.leader.Store(step.leader)
			w.expect(50*time.Second, "good")
			got := w.pass(time.Hour, "good")
			if slices.Sort(got); !slices.Equal(got, []string{"m1: " + step.want, "m2: " + step.want}) {
				t.Errorf("with the leader %q: %q", step.leader, got)
			}
		}
	})
}
