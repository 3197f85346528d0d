package dashboard_test

import (
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/moby/moby/api/types/swarm"
)

// BenchmarkFirstPicture loads 100 nodes and 2,000 tasks over TLS, without a cache or an open connection.
func BenchmarkFirstPicture(b *testing.B) {
	m := newManager(b)
	m.grow(b)
	tab := newBrowser(b, "about:blank")
	must(chromedp.Call(tab.ctx, network.SetCacheDisabled, network.SetCacheDisabledParams{CacheDisabled: true}))
	var ms float64
	for b.Loop() {
		tab.do(chromedp.Navigate(m.URL))
		tab.count(".task", 2000)
		tab.settle()
		ms += eval[float64](tab, "performance.now()")
		tab.do(chromedp.Navigate("about:blank"))
		m.CloseClientConnections()
	}
	b.ReportMetric(ms/float64(b.N), "ms/picture")
	b.ReportMetric(float64(m.sent.Load())/1000/float64(b.N), "KB/picture")
}

// BenchmarkWatching measures the manager's CPU time for one browser while ten of 2,000 tasks change
// each second. It includes making those changes, and not the encryption between nodes.
func BenchmarkWatching(b *testing.B) {
	m := newManager(b)
	m.grow(b)
	newBrowser(b, m.URL).count(".task", 2000)
	before := cpuTime()
	for b.Loop() {
		for i := range 100 {
			m.setTask(b, "shop_web", 1+i%80, swarm.TaskStateRunning, strconv.Itoa(i))
			time.Sleep(100 * time.Millisecond)
		}
	}
	b.ReportMetric(100*float64(cpuTime()-before)/float64(b.Elapsed()), "%core")
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for other arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
