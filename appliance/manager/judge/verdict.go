package judge

import (
	"fmt"
	"slices"
	"time"
)

// This file compares the HTTP answers of a new task in a rolling update with those of the old tasks. A wrong verdict
// rolls a good release back, so the task fails only if two things hold. It must be worse: its share of errors is
// markedly higher than that of the old tasks. And enough of its errors must be proven: they are at paths that the old
// tasks have served and do not fail at now.

const (
	// fewestErrors keeps a stray error from failing an update.
	fewestErrors = 5
	// margin is the share of errors by which a new task may exceed twice that of the old ones.
	margin = 0.1
	// enoughRequests is how many answers let the update go on to the next tasks.
	enoughRequests = 10
	// fewestCompared is how many answers an old task must have given in the same time to be compared with.
	fewestCompared = 3
)

// evidence is what the proxies know of a new task, and of the tasks around it.
type evidence struct {
	// own has the answers of the new task.
	own history
	// old has one history for each old task, and allOld is their sum.
	old    []history
	allOld history
	// oldRun is set if the old tasks still run.
	oldRun bool
	// revision has the paths that any task of the new revision has served.
	revision paths
}

// tally counts requests, and those that have failed.
type tally struct{ requests, errors int }

func (t tally) share() float64 { return float64(t.errors) / float64(max(1, t.requests)) }

// finding is the result of comparing a new task with the old ones over a window of time.
type finding struct {
	// requests counts all of its answers. own and old leave out the paths that the old tasks fail, too.
	requests int
	own, old tally
	// sideBySide is set if old counts the answers of a running old task in the same window. Otherwise old has all that
	// the proxies remember of the old tasks, which is weaker evidence.
	sideBySide bool
	// worse is set if it has markedly more errors than the old tasks.
	worse bool
	// proven counts the errors that nothing but the new revision explains.
	proven int
}

func (f finding) fails() bool { return f.worse && f.proven >= fewestErrors }

func (f finding) String() string {
	return fmt.Sprintf("it answered %d of its last %d requests with a server error or not at all, whereas the old tasks failed at most %d of %d",
		f.own.errors, f.own.requests, f.old.errors, f.old.requests)
}

// shared reports whether the old tasks fail at a path, too, or fail at everything. While they run, that takes two
// errors in a row, since one may be an accident. Once they have ended, their last answer decides.
func (e *evidence) shared(path uint16) bool {
	depth := 1
	if e.oldRun {
		depth = 2
	}
	atPath := slices.DeleteFunc(slices.Clone(e.allOld.answers), func(a answer) bool { return a.path != path })
	return latestFailed(atPath, depth) || e.oldAreDown()
}

// oldFailAnyPath reports whether the latest response of the old tasks for some path was an error.
func (e *evidence) oldFailAnyPath() bool {
	seen := map[uint16]bool{}
	for _, a := range e.allOld.answers {
		if a.failed && !seen[a.path] {
			return true
		}
		seen[a.path] = true
	}
	return false
}

func (e *evidence) oldAreDown() bool {
	return len(e.allOld.answers) >= 2 && latestFailed(e.allOld.answers, 2)
}

// withoutSharedFailures returns the answers within a window, except those for paths at which the old tasks fail, too.
func (e *evidence) withoutSharedFailures(h history, window time.Duration) []answer {
	shared := map[uint16]bool{}
	return slices.DeleteFunc(slices.Clone(h.within(window)), func(a answer) bool {
		if _, known := shared[a.path]; !known {
			shared[a.path] = e.shared(a.path)
		}
		return shared[a.path]
	})
}

// compare compares the new task's answers within a window, which ends now, with those of the old tasks.
func (e *evidence) compare(window time.Duration) finding {
	if e.oldRun {
		// The proxies remember only the latest answers. Use a time for which both histories are complete.
		window = min(window, e.own.complete, e.allOld.complete)
	}
	own := e.withoutSharedFailures(e.own, window)
	f := finding{requests: len(e.own.within(window)), own: count(own)}
	if len(e.old) == 0 {
		return f // there is no old task to compare with
	}
	for _, h := range e.old {
		// The old task with the most errors is the measure.
		t := count(e.withoutSharedFailures(h, window))
		canCompare := e.oldRun && t.requests >= fewestCompared
		if canCompare && t.share() >= f.old.share() {
			f.old = t
			f.sideBySide = true
		}
	}
	// suspects are the errors that the new revision may have caused.
	suspects := slices.DeleteFunc(own, func(a answer) bool { return !a.failed })
	if !f.sideBySide {
		f.old = count(e.allOld.answers)
		// Nothing shows how the old tasks would answer now. If the new revision has ever served a path,
		// an error there may as well come from a database that has gone away since.
		suspects = slices.DeleteFunc(suspects, func(a answer) bool { return e.revision.has(a.path) })
	}
	switch {
	case f.sideBySide:
		f.worse = f.own.share() > 2*f.old.share()+margin
	case len(e.allOld.answers) == 0:
		// Nothing is known of the old tasks, perhaps because their proxy is gone. Most requests must then fail.
		f.worse = 2*len(suspects) > f.own.requests
		f.proven = len(suspects)
		return f
	case e.oldRun:
		// The old tasks have too few answers in the window. Any notable share of errors raises a doubt until they do.
		f.worse = f.own.share() > margin
	default: // the old tasks have ended
		f.worse = float64(len(suspects)) > margin*float64(f.own.requests)
	}
	// A page that the old tasks have never served may be broken in both revisions.
	f.proven = len(slices.DeleteFunc(suspects, func(a answer) bool { return !e.allOld.served.has(a.path) }))
	return f
}

// silent reports whether the task has been sent requests, and no proxy has had a good answer. It is false
// if the old tasks fail, too: the cause is then shared, and waiting could hold up a release that fixes it.
func (e *evidence) silent() bool {
	return len(e.old) > 0 && e.own.silent && e.own.served == 0 && !e.oldAreDown()
}

// recovered reports whether a task that has failed answers well again: its latest enoughRequests requests have
// succeeded, and so has the latest for each path. Paths that the old tasks could not serve either do not count.
func (e *evidence) recovered() bool {
	if len(e.own.answers) < enoughRequests {
		return false
	}
	seen := map[uint16]bool{}
	for i, a := range e.own.answers {
		if a.failed && (i < enoughRequests || !seen[a.path]) && !e.brokenBefore(a.path) {
			return false
		}
		seen[a.path] = true
	}
	return true
}

// brokenBefore reports whether the old tasks were asked for a path, and have never served it.
func (e *evidence) brokenBefore(path uint16) bool {
	asked := slices.ContainsFunc(e.allOld.answers, func(a answer) bool { return a.path == path })
	return asked && !e.allOld.served.has(path)
}
