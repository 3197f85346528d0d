package judge

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// requests reads the requests of a task, the latest last and one every 10 ms. A dot is a good answer and x an
// error; o and b are the same at a second path. ? is still open at a task that has answered none.
// What is left of | was a minute earlier.
func requests(text string) (o api.HTTPOutcomes) {
	age := uint32(0)
	for _, c := range slices.Backward([]byte(text)) {
		path, failed := uint16(1), c == 'x' || c == 'b'
		if c == 'o' || c == 'b' {
			path = 2
		}
		switch {
		case c == '?':
			o.Silent = true
			continue
		case c == '|':
			age += 60_000
			continue
		case !failed:
			o.Served |= 1 << path
		}
		if o.Count == remembered {
			continue
		}
		if failed {
			o.Failed |= 1 << o.Count
		}
		o.Count++
		age += 10
		o.Ages, o.Paths = append(o.Ages, age), append(o.Paths, path)
	}
	return o
}

// scene is a moment of an update.
type scene struct {
	// proxies has for each the requests of the new task, and then those of the old ones.
	proxies [][]string
	// oldEnded is set if the old tasks no longer run, and released if the proxies are of an earlier version.
	oldEnded, released bool
	// age is that of the new task, by default a second. quiet is that of the stack, by default for ever.
	age, quiet time.Duration
	// oldResponse is how the old tasks have responded to their nodes.
	oldResponse object.Response
}

func one(texts ...string) [][]string { return [][]string{texts} }

const (
	away = time.Nanosecond

	fails, passes, waits = string(object.ReasonFailsRequests), string(object.ServesRequests), ""
	doubtful, silent     = string(object.ReasonDoubtful), string(object.ReasonSilent)
)

func taskAt(host byte, revision uint64) *object.Task {
	t := &object.Task{ID: string('a' + host), RunningSince: 1, AppliedAt: 1, DesiredState: swarm.TaskStateRunning}
	t.SpecVersion.Index, t.Status.State = revision, swarm.TaskStateRunning
	t.Networks = []object.TaskNetwork{{Addresses: []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, host}), 24)}}}
	return t
}

func newTask() *object.Task { return taskAt(0, 2) }

// look returns the task as one look at the scene leaves it.
func (s scene) look(task *object.Task) *object.Task {
	svc := &object.Service{SpecVersion: task.SpecVersion}
	svc.UpdateStatus = &swarm.UpdateStatus{StartedAt: new(time.Unix(0, 0))}
	tr := trial{service: svc, now: time.Unix(0, 1).Add(cmp.Or(s.age, time.Second)), quiet: cmp.Or(s.quiet, forever)}
	tr.add(task, true)
	tr.monitored = nil
	if len(tr.failed) == 0 {
		tr.monitored = []*object.Task{task}
	}
	for i := range s.proxies[0][1:] {
		old := taskAt(byte(i+1), 1)
		old.Served = object.Served{Response: s.oldResponse}
		if s.oldEnded {
			old.Status.State = swarm.TaskStateShutdown
		}
		tr.tasks = append(tr.tasks, old)
	}
	traffic := []api.HTTPTraffic{{}}
	for _, texts := range s.proxies {
		tasks := map[netip.Addr]api.HTTPOutcomes{}
		for i, text := range texts {
			o := requests(text)
			if s.released {
				o.Ages, o.Paths, o.Served = nil, nil, 0
			}
			tasks[address(tr.tasks[i])] = o
		}
		traffic = append(traffic, api.HTTPTraffic{
			Tasks:  map[string]map[netip.Addr]api.HTTPOutcomes{"": tasks},
			Recent: map[string]api.HTTPCounts{"": {uint64(len(strings.Join(texts, "")))}},
		})
	}
	for _, changed := range tr.verdicts(traffic) {
		task = changed.(*object.Task)
	}
	return task
}

func verdictOn(task *object.Task) string { return cmp.Or(string(task.Reason), string(task.Serving)) }

func TestVerdicts(t *testing.T) {
	good, bad, third := strings.Repeat(".", 100), strings.Repeat("x", 100), strings.Repeat("..x", 20)
	for name, c := range map[string]struct {
		scene
		want string
	}{
		"every request fails":               {scene{proxies: one("xxxxx", good)}, fails},
		"a third fails":                     {scene{proxies: one(third, good)}, fails},
		"too few to tell":                   {scene{proxies: one(".x.x.x.x", good)}, doubtful},
		"too few to pass":                   {scene{proxies: one("....", good)}, waits},
		"a stray error":                     {scene{proxies: one("x"+good[:30], good)}, passes},
		"the database was away before":      {scene{proxies: one(bad, good+bad)}, passes},
		"it goes while both run":            {scene{proxies: one(good[:30]+bad[:10], good+bad[:9])}, passes},
		"it has come back":                  {scene{proxies: one(bad[:20]+"...", good+"|"+bad[:19]+"...")}, passes},
		"the old ones are noisy":            {scene{proxies: one(third, strings.Repeat("...x", 20))}, passes},
		"no proxy knows the old ones":       {scene{proxies: one(bad, "")}, fails},
		"and the new one is only noisy":     {scene{proxies: one(third, "")}, passes},
		"no task has run before":            {scene{proxies: one(bad)}, passes},
		"visitors change the proxy":         {scene{proxies: [][]string{{"", good}, {third, ""}}}, fails},
		"while the database is away":        {scene{proxies: [][]string{{"", bad}, {bad, ""}}}, passes},
		"nobody visits":                     {scene{proxies: one("", "", "")}, passes},
		"and one old task is left":          {scene{proxies: one("", "")}, waits},
		"until that has been stopped":       {scene{proxies: one("", ""), oldEnded: true}, passes},
		"errors of long ago excuse nothing": {scene{proxies: one(third, bad+"|"+good[:20])}, fails},
		"it hangs":                          {scene{proxies: one("?", good)}, silent},
		"until its visitors give up":        {scene{proxies: one("xxxxx?", good)}, fails},
		"as the old ones do":                {scene{proxies: one(bad+"?", bad)}, passes},
		"it answers another proxy":          {scene{proxies: [][]string{{"?", good}, {good, good}}}, passes},

		"a page is broken in both":       {scene{proxies: one("bbbbbbbbbb", "bb|..........")}, passes},
		"and the old ones never had it":  {scene{proxies: one("bbbbbbbbbb", good)}, doubtful},
		"a page that they serve":         {scene{proxies: one(".b.b.b.b.b", ".o.o.o.o.o")}, fails},
		"a broken page excuses no other": {scene{proxies: one("xbxbxbxbxb", ".b.b.b.b.b")}, fails},

		"alone, it has never served":          {scene{proxies: one("xxxxx", good+"|"), oldEnded: true}, fails},
		"alone, it has served one page":       {scene{proxies: one(".b.b.b.b.b", ".o.o|"), oldEnded: true}, fails},
		"alone, it has served before":         {scene{proxies: one("."+bad, good+"|"), oldEnded: true}, passes},
		"alone, the last old answer was bad":  {scene{proxies: one(bad, good+"x|"), oldEnded: true}, passes},
		"alone, its database was replaced":    {scene{proxies: one(bad, good+"|"), oldEnded: true, age: 50 * time.Second, quiet: 50 * time.Second}, doubtful},
		"alone, that was long ago":            {scene{proxies: one(bad, good+"|||"), oldEnded: true, age: patience, quiet: patience}, fails},
		"alone, the old ones have had it":     {scene{proxies: one(bad, good), oldEnded: true, quiet: time.Minute}, fails},
		"alone, its database stays away":      {scene{proxies: one(bad, good+"||||"), oldEnded: true, age: 3 * time.Minute, quiet: away}, passes},
		"its API is being updated":            {scene{proxies: one(bad, good), quiet: away}, doubtful},
		"it serves since its API is back":     {scene{proxies: one(bad+"|"+good[:10], good+"|"+good[:10]), age: 70 * time.Second, quiet: 20 * time.Second}, passes},
		"it fails although its API is back":   {scene{proxies: one(bad, good), age: 70 * time.Second, quiet: 20 * time.Second}, fails},
		"the old ones do without what's away": {scene{proxies: one(bad, good), age: patience, quiet: away}, fails},

		"an earlier proxy: errors":      {scene{proxies: one(bad[:10], bad+good[:20]), released: true}, fails},
		"an earlier proxy: shared ones": {scene{proxies: one(good[:30]+bad[:10], good+bad[:9]), released: true}, passes},
	} {
		task := c.look(newTask())
		if verdictOn(task) == fails {
			t.Errorf("%s: it fails at the first look", name)
		}
		if got := verdictOn(c.look(task)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestVerdicts_DoubtEnds(t *testing.T) {
	good := strings.Repeat(".", 100)
	for name, c := range map[string]struct {
		first, then string
		age         time.Duration
		want        string
	}{
		"with good answers":         {"x", "x" + good[:10], 10 * time.Second, passes},
		"with more errors":          {"x", "x.x.x.x.x", 10 * time.Second, fails},
		"when nobody else comes":    {"x", "x", time.Minute, waits},
		"when a slow task is ready": {"?", ".", time.Minute, waits},
		"but not while it hangs":    {"?", "?", time.Minute, silent},
	} {
		task := scene{proxies: one(c.first, good)}.look(newTask())
		task = scene{proxies: one(c.then, good), age: c.age}.look(task)
		if verdictOn(task) != c.want || c.want == waits && task.Status.Err != "" {
			t.Errorf("%s: got %+v, want %q", name, task.Status, c.want)
		}
	}
}

func TestVerdicts_AreWithdrawn(t *testing.T) {
	for answers, want := range map[string]string{"xxxxx.........": fails, "xxxxx..........": waits, "xxxxxoooooooooo": fails} {
		task := newTask()
		task.Explain(object.ReasonFailsRequests, "5 of 5")
		task = scene{proxies: one(answers, ".o.o.o")}.look(task)
		if verdictOn(task) != want || object.ReasonOf(task.Status) != task.Reason {
			t.Errorf("after %s: got %+v, want %q", answers, task.Status, want)
		}
	}
}

func TestTrials_SeeTheStackAndTheEndOfAnUpdate(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		change func(web, db *object.Service, dbTask *object.Task)
		quiet  time.Duration
		moot   bool
	}{
		"the database runs":   {change: func(_, _ *object.Service, _ *object.Task) {}, quiet: time.Hour},
		"it starts":           {change: func(_, _ *object.Service, t *object.Task) { t.Status.State = swarm.TaskStateStarting }},
		"it is being updated": {change: func(web, db *object.Service, _ *object.Task) { db.UpdateStatus = web.UpdateStatus }},
		"it waits for a verdict, too": {quiet: time.Hour, change: func(web, db *object.Service, t *object.Task) {
			db.UpdateStatus = web.UpdateStatus
			t.Explain(object.ReasonDoubtful, "")
		}},
		"it is of another stack": {quiet: forever, change: func(_, db *object.Service, _ *object.Task) { db.Spec.Labels = nil }},
		"the update is paused":   {moot: true, change: func(web, _ *object.Service, _ *object.Task) { web.UpdateStatus.State = swarm.UpdateStatePaused }},
	} {
		web, db := &object.Service{}, &object.Service{}
		web.ID, web.Spec.Name, web.SpecVersion.Index = "web", "web", 2
		web.Spec.Labels = map[string]string{api.StackLabel: "shop", "skep.http.host": "shop.test", "skep.http.port": "80"}
		web.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &now}
		db.ID, db.Spec.Name, db.Spec.Labels = "db", "db", map[string]string{api.StackLabel: "shop"}
		webTask, dbTask := newTask(), taskAt(1, 1)
		webTask.ServiceID = web.ID
		webTask.Explain(object.ReasonDoubtful, "")
		dbTask.ServiceID, dbTask.RunningSince = db.ID, now.Add(-time.Hour).UnixNano()
		c.change(web, db, dbTask)
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "c", Format: object.CurrentFormat}) })
		s.Write(t, func(tx *store.Tx) {
			rev := &object.Revision{ServiceID: web.ID, SpecVersion: web.SpecVersion, Routed: []uint16{80}}
			for _, o := range []object.Object{web, rev, db, webTask, dbTask} {
				tx.Create(o)
			}
		})
		all := trials(s.Snapshot(), now)
		if len(all) != 1 || all[0].quiet != c.quiet || (len(all[0].moot) == 1) != c.moot {
			t.Fatalf("%s: got %+v", name, all)
		}
		if changed := all[0].verdicts(nil); c.moot && (len(changed) != 1 || changed[0].(*object.Task).Status.Err != "") {
			t.Errorf("%s: the doubt stays: %+v", name, changed)
		}
	}
}

func TestVerdicts_TheNodesRequestStandsInForVisitors(t *testing.T) {
	const well, broken, gateway = object.RespondsWell, object.RespondsWithError, object.RespondsBadGateway
	for name, c := range map[string]struct {
		old, next object.Response
		visits    string
		oldVisits string
		age       time.Duration
		want      string
	}{
		"both respond":                   {old: well, next: well, want: passes},
		"a new error":                    {old: well, next: broken, want: doubtful},
		"it lasts":                       {old: well, next: broken, age: time.Minute, want: fails},
		"the old task had it too":        {old: broken, next: broken, age: time.Minute, want: passes},
		"the old task has it by now":     {old: well, next: broken, oldVisits: "..xo", age: time.Minute, want: passes},
		"it has recovered from that":     {old: well, next: broken, oldVisits: "x.o", age: time.Minute, want: fails},
		"nothing is known of that":       {next: broken, age: time.Minute, want: passes},
		"visitors are served regardless": {old: well, next: broken, visits: "............", age: time.Minute, want: passes},
		"its backend is starting":        {old: well, next: gateway, age: 9 * time.Minute, want: doubtful},
		"its backend never starts":       {old: well, next: gateway, age: 11 * time.Minute, want: fails},
		"it is warming up":               {old: well, next: object.RespondsUnavailable, age: time.Minute, want: doubtful},
		"it stays unavailable":           {old: well, next: object.RespondsUnavailable, age: 11 * time.Minute, want: fails},
		"so was the old task":            {old: object.RespondsUnavailable, next: object.RespondsUnavailable, age: time.Minute, want: passes},
		"it has stopped responding":      {old: well, next: object.RespondsNot, age: time.Minute, want: silent},
	} {
		task := newTask()
		task.Served = object.Served{Response: c.next}
		s := scene{proxies: one(c.visits, c.oldVisits, ""), oldResponse: c.old, age: c.age}
		if got := verdictOn(s.look(s.look(task))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestNewError_AFailedReleaseIsNoStandardForItsFix(t *testing.T) {
	for _, hasPassed := range []bool{false, true} {
		tr := trial{service: &object.Service{}}
		for i, response := range []object.Response{object.RespondsWell, object.RespondsWithError, object.RespondsWithError} {
			task := taskAt(byte(i), uint64(i+1))
			task.RunningSince = int64(i + 1)
			task.Served = object.Served{Response: response}
			tr.tasks = append(tr.tasks, task)
		}
		if hasPassed {
			tr.tasks[1].Serving = object.ServesRequests
		}
		failures := history{answers: slices.Repeat([]answer{{failed: true}}, enoughRequests)}
		_, isNew := tr.newError(tr.tasks[2])
		isNew = isNew && !tr.visitorsOverrule(tr.tasks[2], &evidence{own: failures, allOld: failures}, finding{requests: enoughRequests})
		if isNew == hasPassed {
			t.Errorf("the release before it has passed: %t, and the error is new: %t", hasPassed, isNew)
		}
	}
}

func TestNewError_IsSeenWhateverElseTheStatusSays(t *testing.T) {
	well := object.Served{Ports: []uint16{80}, Response: object.RespondsWell}
	broken := object.Served{Ports: []uint16{80}, Response: object.RespondsWithError}
	report := func(task *object.Task, state swarm.TaskState, message string, served object.Served) {
		task.SetReport(replace.Reported(task, object.TaskReport{TaskStatus: swarm.TaskStatus{State: state, Message: message}, Served: served}))
	}
	for name, prepare := range map[string]func(old, next *object.Task){
		"a published port is never opened": func(old, next *object.Task) {
			report(old, swarm.TaskStateRunning, object.ServesSomePorts.Message(), object.Served{})
			report(next, swarm.TaskStateRunning, object.ServesSomePorts.Message(), broken)
		},
		"the old task was stopped for its volume": func(old, next *object.Task) {
			replace.Displace(old, time.Now())
			report(old, swarm.TaskStateShutdown, "shutdown", well)
			report(next, swarm.TaskStateRunning, "started", broken)
			if !replace.Displaced(old) {
				t.Error("the old task no longer counts as displaced")
			}
		},
	} {
		old, next := taskAt(1, 1), newTask()
		prepare(old, next)
		tr := trial{service: &object.Service{}, tasks: []*object.Task{old, next}}
		if _, has := tr.newError(next); !has {
			t.Errorf("%s: the error is not seen", name)
		}
	}
}
