package dashboard_test

import (
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/history/usagetest"
	"skep/store"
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

// BenchmarkChart loads the swarm's charts of 14 days from a real recorder, and the overview of the same swarm: one node
// with a service of one task for each series. Both start without a cache or an open connection.
func BenchmarkChart(b *testing.B) {
	for _, series := range []int{100, 1000} {
		b.Run("series="+strconv.Itoa(series), func(b *testing.B) {
			m := newManager(b)
			node := newNode("mgr1")
			m.state.Write(b, func(tx *store.Tx) { tx.Create(node) })
			for i := range series {
				m.addService(b, newSpec("service"+strconv.Itoa(i), "stack"+strconv.Itoa(i/4)), node.ID)
			}
			m.fixtures.Store(api.UsageHistoryPath, usagetest.FourteenDays(b, series))
			m.fixtures.Store(api.TimelinePath, (&incidents{now: time.Now()}).timeline)
			tab := newBrowser(b, "about:blank")
			must(chromedp.Call(tab.ctx, network.SetCacheDisabled, network.SetCacheDisabledParams{CacheDisabled: true}))
			load := func(address, selector string, n int) float64 {
				tab.do(chromedp.Navigate(m.URL + address))
				tab.count(selector, n)
				tab.settle()
				ms := eval[float64](tab, "performance.now()")
				tab.do(chromedp.Navigate("about:blank"))
				m.CloseClientConnections()
				return ms
			}
			const charts = "/#/history?range=14d"
			load(charts, cpuChart+"[data-line]", 8) // the browser's first page is slower, whichever it is
			var overviewMS, chartMS float64
			for b.Loop() {
				overviewMS += load("/", ".task", series)
				chartMS += load(charts, cpuChart+"[data-line]", 8)
			}
			b.ReportMetric(overviewMS/float64(b.N), "ms/overview")
			b.ReportMetric(chartMS/float64(b.N), "ms/chart")
		})
	}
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
