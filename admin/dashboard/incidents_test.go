package dashboard_test

import (
	"cmp"
	"hash/crc32"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
)

// incidents is the made-up history of three nodes with a memory leak, a nightly job, a slow release, a filling disk
// and a reboot. The times are hours before now.
type incidents struct {
	now time.Time
	// change edits each reply.
	change func(*api.UsageHistory)
}

const (
	leakStart, oomKill     = 20, 3
	jobStart, jobEnd       = 11, 10
	slowRelease, rollback  = 7, 5
	rebootStart, rebootEnd = 15, 14.5

	mib, gib = 1 << 20, 1 << 30
)

// curve returns a metric's value some hours ago, or NaN if nothing was measured.
type curve func(ago float64) float64

type curves = map[api.MetricName]curve

type madeSeries struct {
	kind       api.SeriesKind
	name, node string
	curves     curves
}

func flat(value float64) curve { return func(float64) float64 { return value } }

// during is inside from one time to a later one, and outside at other times.
func during(from, to float64, inside, outside curve) curve {
	return func(ago float64) float64 {
		if ago <= from && ago > to {
			return inside(ago)
		}
		return outside(ago)
	}
}

// daily follows the visitors of a day, with some noise.
func daily(mean float64) curve {
	return func(ago float64) float64 {
		noise := float64(crc32.ChecksumIEEE([]byte{byte(ago * 60), byte(ago), byte(mean)})%100) / 500
		return mean * (0.9 + 0.35*math.Cos(ago*math.Pi/12) + noise)
	}
}

func nightly(inside, outside curve) curve {
	return func(ago float64) float64 { return during(jobStart, jobEnd, inside, outside)(math.Mod(ago, 24)) }
}

func madeUpSeries() []madeSeries {
	unknown := flat(math.NaN())
	rebooted := func(c curve) curve { return during(rebootStart, rebootEnd, unknown, c) }
	leak := during(leakStart, oomKill, func(ago float64) float64 { return (1024 - (ago-oomKill)*52) * mib }, flat(140*mib))
	filling := func(ago float64) float64 { return max(12, 37-ago) * gib }
	latency := func(usual float64) curve { return during(slowRelease, rollback, daily(9*usual), daily(usual)) }
	return []madeSeries{
		{api.SeriesNode, "m1", "m1", curves{"cpu": daily(14), "memory": flat(2 * gib), "limit": flat(8 * gib), "received": daily(mib), "sent": daily(3 * mib)}},
		{api.SeriesNode, "w1", "w1", curves{"cpu": nightly(flat(78), daily(20)), "memory": flat(3 * gib), "limit": flat(8 * gib), "iowait": daily(2)}},
		{api.SeriesNode, "w2", "w2", curves{"cpu": rebooted(daily(9)), "memory": rebooted(flat(gib)), "limit": rebooted(flat(4 * gib))}},
		{api.SeriesDisk, "/var/lib/skep", "m1", curves{"used": flat(90 * gib), "limit": flat(400 * gib)}},
		{api.SeriesDisk, "/var/lib/skep", "w1", curves{"used": filling, "limit": flat(40 * gib)}},
		{api.SeriesService, "shop_web", "m1", curves{"cpu": daily(45), "memory": flat(310 * mib), "read": flat(0)}},
		{api.SeriesService, "shop_db", "w1", curves{"cpu": daily(22), "memory": flat(620 * mib), "written": daily(300 << 10)}},
		{api.SeriesService, "shop_api", "w1", curves{"cpu": daily(12), "memory": leak, "limit": flat(gib)}},
		{api.SeriesService, "shop_report", "w1", curves{"cpu": nightly(flat(230), unknown), "memory": nightly(flat(200*mib), unknown)}},
		{api.SeriesContainer, "cache", "w2", curves{"cpu": rebooted(daily(3)), "memory": rebooted(flat(64 * mib))}},
		{api.SeriesRoute, "shop_web", "m1", curves{
			"requests": daily(40), "errors": during(slowRelease, rollback, daily(1), flat(0)), "p50": latency(0.02), "p95": latency(0.09), "p99": latency(0.2),
		}},
		{api.SeriesRoute, "shop_api/v1", "w1", curves{"requests": daily(9), "errors": flat(0), "p50": daily(0.01), "p95": daily(0.04), "p99": daily(0.07)}},
	}
}

func (in *incidents) ago(hours float64) time.Time {
	return in.now.Add(-time.Duration(hours * float64(time.Hour)))
}

func (in *incidents) usage(w http.ResponseWriter, r *http.Request) error {
	since := must(httpapi.Instant(r, "since"))
	until := cmp.Or(must(httpapi.Instant(r, "until")), time.Now())
	step := time.Hour
	for _, shorter := range []time.Duration{15 * time.Minute, time.Minute} {
		if until.Sub(since) <= 730*shorter {
			step = shorter
		}
	}
	h := api.UsageHistory{Since: since.Truncate(step), Until: until.Add(step - 1).Truncate(step), StepSeconds: int(step.Seconds()), Series: []api.UsageSeries{}}
	name, node := r.FormValue("name"), r.FormValue("node")
	for _, s := range madeUpSeries() {
		isNamed := name == "" || s.name == name || strings.HasPrefix(s.name, name+"/")
		if !isNamed || node != "" && s.node != node {
			continue
		}
		series := api.UsageSeries{Kind: s.kind, Name: s.name, Nodes: []string{s.node}, Metrics: map[api.MetricName]api.UsageMetric{}}
		for metric, c := range s.curves {
			series.Metrics[metric] = in.metric(metric, c, h.Since, h.Until, step)
		}
		h.Series = append(h.Series, series)
	}
	if name == "" && node == "" {
		h.Omitted = map[api.SeriesKind]int{api.SeriesService: 3}
	}
	if gap := (api.HistoryGap{Node: "w2", Since: in.ago(rebootStart), Until: in.ago(rebootEnd)}); gap.Until.After(since) && gap.Since.Before(until) {
		gap.Reason = api.GapNotRecorded
		gap.Text = "no samples: the machine or Skep was down"
		h.Gaps = append(h.Gaps, gap)
	}
	if in.change != nil {
		in.change(&h)
	}
	return api.Reply(w, h)
}

// metric samples a curve. The peak of the CPU is a quarter above its mean.
func (in *incidents) metric(name api.MetricName, c curve, since, until time.Time, step time.Duration) (m api.UsageMetric) {
	for at := since; at.Before(until); at = at.Add(step) {
		var mean, peak *float64
		if value := c(in.now.Sub(at).Hours()); !math.IsNaN(value) {
			mean, peak = new(value), new(value)
			if name == api.MetricCPU {
				*peak *= 1.25
			}
			m.Mean += value / float64(until.Sub(since)/step)
			m.Max = max(m.Max, *peak)
		}
		m.Values = append(m.Values, mean)
		if isPercentile := name[0] == 'p'; !isPercentile {
			m.Peaks = append(m.Peaks, peak)
		}
	}
	return m
}

func (in *incidents) timeline(w http.ResponseWriter, r *http.Request) error {
	since := must(httpapi.Instant(r, "since"))
	until := cmp.Or(must(httpapi.Instant(r, "until")), time.Now())
	name, kind := r.FormValue("name"), api.EventKind(r.FormValue("kind"))
	events := slices.DeleteFunc([]api.TimelineEvent{
		{Time: in.ago(rebootEnd), Kind: api.EventReboot, Text: "node w2 booted after a power cut or a crash", Failed: true, Node: "w2"},
		{Time: in.ago(jobStart), End: in.ago(jobEnd), Kind: api.EventJob, Text: "scheduled job shop_report completed", Services: []string{"shop_report"}},
		{Time: in.ago(slowRelease), Kind: api.EventRelease, Text: "release 12 of stack shop updated shop_web", Services: []string{"shop_web"}},
		{Time: in.ago(rollback), Kind: api.EventRelease, Text: "release 13 of stack shop rolled shop_web back", Services: []string{"shop_web"}},
		{Time: in.ago(oomKill), Kind: api.EventOOM, Text: "shop_api.1 was OOM-killed at its limit of 1 GiB", Failed: true, Node: "w1", Services: []string{"shop_api"}},
	}, func(e api.TimelineEvent) bool {
		return e.Time.Before(since) || e.Time.After(until) || name != "" && !slices.Contains(e.Services, name) || kind != "" && e.Kind != kind
	})
	return api.Reply(w, api.Timeline{Since: since, Until: until, Events: events})
}
