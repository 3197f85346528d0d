package timeline

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"skep/admin/api"
	"skep/store"
	"skep/store/cron"
	"skep/store/labelspec"
	"skep/store/volumes"
)

const (
	// seriesGap is the longest pause within repetitions that are shown as one event.
	seriesGap = 30 * time.Minute
	// crowdedGap takes its place if there are more events than the limit. It joins hourly events, but not nightly ones.
	crowdedGap = 12 * time.Hour
	// maxRelated limits the names in a filter, and so the length of a request.
	maxRelated = 200
)

// filter selects events. Managers send it to the nodes, so it is a format.
type filter struct {
	Since, Until time.Time
	Kinds        []api.EventKind `json:",omitempty"`
	Limit        int
	// Node keeps the events of that node, and those that have no node and concern one of NodeServices.
	Node         string   `json:",omitempty"`
	NodeServices []string `json:",omitempty"`
	// Name keeps the events of that service, stack, container or volume. If it is a service, the events of its Stack as
	// a whole are kept too, and the reboots and losses of its Hosts.
	Name  string   `json:",omitempty"`
	Stack string   `json:",omitempty"`
	Hosts []string `json:",omitempty"`
	// Swarm is the ID of the asking manager's swarm, and empty if a node asks only itself.
	Swarm string `json:",omitempty"`

	// atManager is set if the replying node is a manager.
	atManager bool
}

// addRelated adds the objects whose events may explain the behaviour of the filter's node or name.
func (f *filter) addRelated(snap *store.Snapshot, nodeID string) {
	if nodeID != "" {
		for t := range snap.Tasks.By(store.ByNode, nodeID) {
			if s, exists := snap.Services.Get(t.ServiceID); exists {
				f.NodeServices = append(f.NodeServices, s.Spec.Name)
			}
		}
	}
	for s := range snap.Services.All() {
		stack := s.Spec.Labels[labelspec.Stack]
		if f.Name == "" || f.Name != s.Spec.Name && f.Name != stack {
			continue
		}
		f.Stack = stack
		for t := range snap.Tasks.By(store.ByService, s.ID) {
			f.Hosts = append(f.Hosts, volumes.NodeName(snap, t.NodeID))
		}
	}
	for _, names := range []*[]string{&f.NodeServices, &f.Hosts} {
		*names = sortedSet(*names)
		*names = (*names)[:min(len(*names), maxRelated)]
	}
}

func (f filter) matches(r *record) bool {
	isInPeriod := !r.Time.After(f.Until) && !r.last().Before(f.Since)
	isOfKind := len(f.Kinds) == 0 || slices.Contains(f.Kinds, r.Kind)
	return isInPeriod && isOfKind && f.matchesNode(r) && f.matchesName(r)
}

// isCurrent is false for what a node has recorded as a manager of another swarm, and for a problem that was open when
// the node was demoted, because it cannot see the end of that.
func (f filter) isCurrent(r *record) bool {
	return r.Swarm == "" || r.Swarm == f.Swarm && (f.atManager || !r.isOpenProblem())
}

func (f filter) matchesNode(r *record) bool {
	if f.Node == "" || r.Node == f.Node || slices.Contains(r.OtherNodes, f.Node) {
		return true
	}
	return r.Node == "" && slices.ContainsFunc(r.Services, func(name string) bool { return slices.Contains(f.NodeServices, name) })
}

func (f filter) matchesName(r *record) bool {
	isNamed := f.Name == r.Stack || f.Name == r.Container || f.Name == r.Volume || slices.Contains(r.Services, f.Name)
	isOfWholeStack := f.Stack != "" && r.Stack == f.Stack && (r.Kind == api.EventRelease || len(r.Services) == 0)
	isOfHost := slices.Contains([]api.EventKind{api.EventReboot, api.EventStart, api.EventNode}, r.Kind) && slices.Contains(f.Hosts, r.Node)
	return f.Name == "" || isNamed || isOfWholeStack || isOfHost
}

// nodeRecords is a node's reply to a manager. It is a format.
type nodeRecords struct {
	// Lines has a record in JSON on each line. Unlike an array, it cannot take much more memory than its length.
	Lines []byte
	// Omitted counts the older records beyond the limit.
	Omitted int `json:",omitempty"`
}

// reply returns this node's part of the result.
func (j *journal) reply(f filter) (reply nodeRecords) {
	// Another node's span may be wrong about the end of a problem. To correct it, the period must not hide this one.
	spans := j.find(func(r *record) bool {
		return r.Problem != "" && f.isCurrent(r) && !r.Time.After(f.Until) && f.matchesNode(r) && f.matchesName(r)
	})
	shared := j.find(func(r *record) bool { return r.Problem == "" && r.Shared && f.isCurrent(r) && f.matches(r) })
	own := joinSeries(j.find(func(r *record) bool { return r.ID != processID && !r.Shared && f.matches(r) }), false)
	own, reply.Omitted = newest(own, f.Limit)
	for i := range own {
		own[i] = own[i].fitted() // joining may have made it longer
	}
	for _, r := range slices.Concat(spans, shared, own) {
		reply.Lines = append(append(reply.Lines, r.encode()...), '\n')
	}
	return reply
}

// merger merges the replies of the nodes.
type merger struct {
	filter     filter
	shared     map[string]record // by ID
	own, spans []record
	omitted    int
}

func (m *merger) add(reply nodeRecords) {
	m.omitted += min(max(reply.Omitted, 0), slots)
	count := 0
	for line := range bytes.Lines(reply.Lines) {
		if count++; count > slots {
			break
		}
		var r record
		if len(line) > slotSize || json.Unmarshal(line, &r) != nil {
			continue
		}
		r = r.fitted() // the node is not trusted to send clean texts
		switch known, isKnown := m.shared[r.ID]; {
		case r.Problem != "":
			m.spans = append(m.spans, r)
		case !r.Shared:
			m.own = append(m.own, r)
		case !isKnown, cmp.Or(cmp.Compare(r.Count, known.Count), cmp.Compare(r.Revision, known.Revision)) > 0:
			m.shared[r.ID] = r // a manager that was away has missed repetitions, or the result
		}
	}
	var omitted int
	m.own, omitted = newest(m.own, m.filter.Limit)
	m.omitted += omitted
}

// events returns the result. ongoing has records that no node has stored yet.
func (m *merger) events(ongoing []record) (events []api.TimelineEvent, omitted int) {
	all := slices.Concat(m.own, ongoing, joinSeries(slices.Collect(maps.Values(m.shared)), false))
	for _, span := range mergeSpans(m.spans) {
		all = append(all, eventsOfSpan(span)...)
	}
	all = slices.DeleteFunc(all, func(r record) bool { return r.Result != stillRunning && !m.filter.matches(&r) })
	all, omitted = newest(all, m.filter.Limit)
	events = []api.TimelineEvent{}
	for _, r := range all {
		if r.Result != "" {
			r.Text += ": " + r.Result
		}
		events = append(events, r.TimelineEvent)
	}
	slices.SortStableFunc(events, func(a, b api.TimelineEvent) int { return a.Time.Compare(b.Time) })
	return events, m.omitted + omitted
}

const stillRunning = "still running"

// runningJobs returns the runs that have not finished. A run is stored only when its outcome is known.
func runningJobs(snap *store.Snapshot, f filter) (running []record) {
	f.Since = time.Time{} // a run that began before the period lasts through it
	for s := range snap.Services.All() {
		if !cron.Running(s) || s.PendingDelete {
			continue
		}
		if r := runRecord(snap, s); f.matches(&r) {
			r.Result = stillRunning
			running = append(running, r.fitted())
		}
	}
	return running
}

// joinSeries joins the hours of each series that keeps repeating, such as a crash loop.
func joinSeries(records []record, isCrowded bool) (joined []record) {
	slices.SortFunc(records, func(a, b record) int { return a.Time.Compare(b.Time) })
	latest := map[string]int{}
	for _, r := range records {
		if i, ok := latest[r.Series]; ok && r.Series != "" {
			isRepeating := joined[i].Count > 1 || r.Count > 1
			gap := r.Time.Sub(joined[i].last())
			if isRepeating && gap <= seriesGap || isCrowded && gap <= crowdedGap {
				joined[i] = joined[i].followedBy(r)
				continue
			}
		}
		latest[r.Series] = len(joined)
		joined = append(joined, r)
	}
	return joined
}

// newest keeps the records that end last, and counts the others. It first joins repetitions, so that they do not
// displace rarer events.
func newest(records []record, limit int) (kept []record, omitted int) {
	if len(records) > limit {
		records = joinSeries(records, true)
	}
	slices.SortStableFunc(records, func(a, b record) int { return cmp.Or(a.last().Compare(b.last()), cmp.Compare(a.ID, b.ID)) })
	omitted = max(len(records)-limit, 0)
	return records[omitted:], omitted
}
