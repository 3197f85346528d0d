package sitetest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkNewRoute measures from the instant at which a new service's task is running, by its node's
// clock, until the last of three nodes has answered for it.
func BenchmarkNewRoute(b *testing.B) {
	r := newRig(b, 0)
	r.form("m1", "w1", "w2")
	r.skep("http enable " + r.authority())
	var times []time.Duration
	for b.Loop() {
		name := fmt.Sprint("site", len(times))
		r.docker(fmt.Sprintf("service create -q -d --no-resolve-image --name %[1]s -l skep.http.host=%[1]s.test -l skep.http.port=8080 -l skep.http.tls=off app", name))
		answered := r.firstAnswers("http://" + name + ".test/")
		tasks, err := r.manager.Engine(b).TaskList(b.Context(), client.TaskListOptions{Filters: make(client.Filters).Add("service", name)})
		if err != nil || len(tasks.Items) != 1 || tasks.Items[0].Status.State != swarm.TaskStateRunning {
			b.Fatalf("the tasks are %v, %v", tasks.Items, err)
		}
		times = append(times, answered.Sub(tasks.Items[0].Status.Timestamp))
	}
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds()*1000, "median-ms")
	b.ReportMetric(times[len(times)-1].Seconds()*1000, "worst-ms")
}

// firstAnswers returns when the last node has answered for the first time.
func (r *rig) firstAnswers(url string) time.Time {
	var wg sync.WaitGroup
	for _, at := range r.addresses() {
		c := r.client(at, false)
		wg.Go(func() {
			pace, end := time.NewTicker(2*time.Millisecond), time.Now().Add(nodetest.Timeout)
			defer pace.Stop()
			for !strings.Contains(ask(c, http.MethodGet, url), " 200 ") {
				if (<-pace.C).After(end) {
					r.tb.Errorf("%s does not answer for %s", at, url)
					return
				}
			}
		})
	}
	wg.Wait()
	return time.Now()
}

// BenchmarkSiteChanges counts the requests that fail.
func BenchmarkSiteChanges(b *testing.B) {
	for b.Loop() {
		r := newRig(b, 0)
		r.form("m1", "w1", "w2")
		r.docker(private)
		r.serveShop()
		r.roots.AppendCertsFromPEM([]byte(r.skep("http ca")))
		r.awaitPage(r.node("w1").Addr, "https://rpc.lan/", " 200 ")
		for event, failures := range r.disturb() {
			b.ReportMetric(float64(len(failures)), event+"-failed")
		}
	}
}
