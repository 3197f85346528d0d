package usage

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skep/admin/api"
	"skep/appliance/history/gather"
)

// This file merges the frames of all nodes. Any number of names may have come and gone, so it reads the frames twice:
// first to find the busiest series, and then to fill in the steps of only those.

type replies = []gather.Reply[nodeFrames]

// merge returns the top busiest series of each kind. allReplied is set if no node is missing from the replies.
func merge(q query, all replies, top int, allReplied bool) api.UsageHistory {
	h := api.UsageHistory{Since: q.start(0), Until: q.start(q.steps), StepSeconds: int(q.tier.step / time.Second), Series: []api.UsageSeries{}}
	chosen, omitted := choose(all, top)
	if len(omitted) > 0 {
		h.Omitted = omitted
	}
	cover := coverageOf(q, all, allReplied)
	charts := map[key]*chart{}
	for _, reply := range all {
		local := map[string]*chart{} // nil for a series that is not chosen
		for step, f := range reply.Value.Frames {
			for name, r := range f.rows() {
				c, known := local[string(name)]
				if !known {
					if id := swarmKey(key(name), reply.Node); chosen[id] {
						c = chartFor(charts, id, key(name), reply.Node, q.steps)
					}
					local[string(name)] = c
				}
				if c != nil {
					c.add(step, r, f.millis())
				}
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(charts)) {
		h.Series = append(h.Series, charts[id].series(q, cover))
	}
	slices.SortStableFunc(h.Series, byKindAndLoad)
	return h
}

// swarmKey identifies a node's series in the swarm.
func swarmKey(k key, n gather.Node) key {
	if layouts[k.kind()].isSummed {
		return k
	}
	return k + "\x00" + key(n.Name) + "\x00" + key(n.ID)
}

// choose returns the swarm keys of the busiest series, and counts the others.
func choose(all replies, top int) (chosen map[key]bool, omitted map[api.SeriesKind]int) {
	var totals [kindCount]map[key]row
	for k := range totals {
		totals[k] = map[key]row{}
	}
	for _, reply := range all {
		local := map[string]*row{}
		for _, f := range reply.Value.Frames {
			for name, r := range f.rows() {
				total := local[string(name)]
				if total == nil {
					total = new(row)
					local[string(name)] = total
				}
				*total = total.then(r)
			}
		}
		for name, total := range local {
			id := swarmKey(key(name), reply.Node)
			totals[id.kind()][id] = totals[id.kind()][id].plus(*total)
		}
	}
	chosen = map[key]bool{}
	omitted = map[api.SeriesKind]int{}
	for k, rows := range totals {
		limit := top
		if kind(k) == kindNode || kind(k) == kindDisk {
			// They are few, and a chart of the swarm must not hide a machine or a small disk that fills up.
			limit = max(top, everyMachine)
		}
		ranked := busiestFirst(kind(k), rows)
		for _, id := range ranked[:min(limit, len(ranked))] {
			chosen[id] = true
		}
		if len(ranked) > limit {
			omitted[layouts[k].name] = len(ranked) - limit
		}
	}
	return chosen, omitted
}

// everyMachine is the number of nodes and of disks that a reply has whatever its top.
const everyMachine = 64

func chartFor(charts map[key]*chart, id, local key, n gather.Node, steps int) *chart {
	c := charts[id]
	if c == nil {
		c = newChart(local, steps)
		charts[id] = c
	}
	c.nodes = append(c.nodes, n.Name)
	return c
}

// byKindAndLoad puts the series with the highest mean in its first column first.
func byKindAndLoad(a, b api.UsageSeries) int {
	kindOf := func(s api.UsageSeries) int {
		return slices.IndexFunc(layouts[:], func(l layout) bool { return l.name == s.Kind })
	}
	first := layouts[kindOf(a)].columns[0].metric
	return cmp.Or(kindOf(a)-kindOf(b), cmp.Compare(b.Metrics[first].Mean, a.Metrics[first].Mean))
}

// coverage says for each step how well the swarm has recorded it.
type coverage struct {
	// millis is the longest time that any node has recorded.
	millis []uint64
	// isComplete is set if every node that was in the swarm has a frame.
	isComplete []bool
}

func coverageOf(q query, all replies, allReplied bool) coverage {
	c := coverage{millis: make([]uint64, q.steps), isComplete: make([]bool, q.steps)}
	for step := range q.steps {
		complete := allReplied
		for _, reply := range all {
			c.millis[step] = max(c.millis[step], reply.Value.Frames[step].millis())
			complete = complete && !isMissing(q, reply, step)
		}
		c.isComplete[step] = complete && c.millis[step] > 0
	}
	return c
}

// isMissing reports whether a node has no frame for a step that began after it had joined.
func isMissing(q query, reply gather.Reply[nodeFrames], step int) bool {
	return reply.Value.Frames[step].millis() == 0 && q.start(step).After(reply.Node.Joined)
}

// gapsOf returns the periods for which a node has replied without frames.
func gapsOf(q query, reply gather.Reply[nodeFrames], now time.Time) (gaps []api.HistoryGap) {
	const text = "no samples: the machine or Skep was down, locked, or not recording"
	for step := range q.steps {
		// The first sample of a step is taken some seconds after its start.
		isDue := now.Sub(q.start(step)) > startDelay+minSample+2*sampleInterval
		if !isDue || !isMissing(q, reply, step) {
			continue
		}
		if last := len(gaps) - 1; last >= 0 && gaps[last].Until.Equal(q.start(step)) {
			gaps[last].Until = q.start(step + 1)
			continue
		}
		gaps = append(gaps, api.HistoryGap{Node: reply.Node.Name, Since: q.start(step), Until: q.start(step + 1), Reason: api.GapNotRecorded, Text: text})
	}
	// The error is the present one, so it explains only a gap that lasts until now.
	if last := len(gaps) - 1; last >= 0 && reply.Value.WriteError != "" && now.Sub(gaps[last].Until) < 2*time.Minute {
		gaps[last].Text = "no samples: the node cannot write them: " + reply.Value.WriteError
	}
	return gaps
}
