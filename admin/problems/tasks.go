package problems

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

const (
	// startGrace is how long a task may take to start before its service lacks it.
	startGrace = 20 * time.Second
	// maxCrashGap is the longest time between two ends of a slot's tasks that make a crash loop.
	maxCrashGap = 10 * time.Minute
)

// died reports whether a task ended without being told to.
func died(t swarm.Task) bool {
	s := t.Status.State
	return s == swarm.TaskStateFailed || s == swarm.TaskStateRejected || s == swarm.TaskStateComplete
}

// onItsWay reports whether a task is to run and does not yet.
func onItsWay(t swarm.Task) bool {
	return !object.Ended(t.DesiredState) && object.Rank(t.Status.State) < object.Rank(swarm.TaskStateRunning)
}

// starting counts the tasks that are young and have met no obstacle. Replacements of tasks that
// have just failed do not count.
func starting(tasks []swarm.Task, now time.Time) (n uint64) {
	for _, t := range tasks {
		switch {
		case t.Status.Err != "" && t.Status.State != swarm.TaskStateRunning && now.Sub(t.Status.Timestamp) < startGrace:
			return 0
		case onItsWay(t) && t.Status.Err == "" && now.Sub(t.CreatedAt).Abs() < startGrace:
			n++
		}
	}
	return n
}

// crashLoop returns how often the tasks of a service end by themselves, or 0. A slot is in a loop
// from its second end on, until the next end is well overdue. Tasks from before the last update
// do not count, nor those that were ended from outside.
func crashLoop(s swarm.Service, tasks []swarm.Task, now time.Time) time.Duration {
	var every time.Duration
	for _, at := range endsBySlot(s, tasks) {
		if len(at) < 2 {
			continue
		}
		if gap := at[0].Sub(at[1]); gap <= maxCrashGap && now.Sub(at[0]).Abs() < gap+gap/2+10*time.Second {
			every = max(every, gap.Round(time.Second), time.Second)
		}
	}
	return every
}

// endsBySlot returns when the tasks of each slot ended by themselves since the last update, the newest first.
func endsBySlot(s swarm.Service, tasks []swarm.Task) map[string][]time.Time {
	ends := map[string][]time.Time{}
	for _, t := range tasks {
		if died(t) && !beforeUpdate(s, t) && !endedFromOutside(t) {
			ends[slotOf(t)] = append(ends[slotOf(t)], t.Status.Timestamp)
		}
	}
	for _, at := range ends {
		slices.SortFunc(at, func(a, b time.Time) int { return b.Compare(a) })
	}
	return ends
}

// endedFromOutside reports whether the end of a task says nothing about its program.
func endedFromOutside(t swarm.Task) bool {
	why := object.ReasonOf(t.Status)
	return why == object.ReasonLost || why == object.ReasonEvicted
}

func slotOf(t swarm.Task) string {
	if t.Slot == 0 {
		return t.NodeID
	}
	return strconv.Itoa(t.Slot)
}

func beforeUpdate(s swarm.Service, t swarm.Task) bool {
	u := s.UpdateStatus
	return u != nil && u.StartedAt != nil && t.CreatedAt.Before(*u.StartedAt)
}

// current returns the tasks that say why a service does not run now: those on their way, and in
// each slot the last one that died. That one is history after an update, and once a later task has
// run, unless the slot is in a crash loop.
func current(s swarm.Service, tasks []swarm.Task, now time.Time) (list []swarm.Task) {
	slots := map[string][]swarm.Task{}
	for _, t := range tasks {
		if object.Rank(t.Status.State) < object.Rank(swarm.TaskStateRunning) {
			list = append(list, t)
		} else {
			slots[slotOf(t)] = append(slots[slotOf(t)], t)
		}
	}
	for _, ran := range slots {
		slices.SortStableFunc(ran, func(a, b swarm.Task) int { return b.CreatedAt.Compare(a.CreatedAt) })
		i := slices.IndexFunc(ran, died)
		if i < 0 || ran[0].CreatedAt.After(ran[i].CreatedAt) && crashLoop(s, ran, now) == 0 {
			continue
		}
		replaced := slices.ContainsFunc(list, func(t swarm.Task) bool { return slotOf(t) == slotOf(ran[i]) && !beforeUpdate(s, t) })
		if !replaced || !beforeUpdate(s, ran[i]) {
			list = append(list, ran[i])
		}
	}
	return list
}

// unmet names the constraints of a service that keep its tasks from all ready and active nodes.
func unmet(s swarm.Service, nodes []swarm.Node) (details []string) {
	p := s.Spec.TaskTemplate.Placement
	if p == nil {
		return nil
	}
	satisfied := func(texts []string) bool {
		placement := object.NewPlacement(&swarm.Placement{Constraints: texts})
		return slices.ContainsFunc(nodes, func(n swarm.Node) bool {
			return n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive &&
				placement.Allows(&object.Node{Node: n})
		})
	}
	for _, c := range p.Constraints {
		if !satisfied([]string{c}) {
			details = append(details, "no available node satisfies "+c)
		}
	}
	if len(details) == 0 && len(p.Constraints) > 1 && !satisfied(p.Constraints) {
		details = append(details, fmt.Sprintf("no available node satisfies all of %q", p.Constraints))
	}
	return details
}

// reason returns why a task does not run: its error with the last words of its container, or what
// it waits for.
func reason(t swarm.Task) string {
	switch st := t.Status; {
	case st.Err != "" && object.LastWords(st) != "":
		return st.Err + "; " + st.Message
	case st.Err != "":
		return st.Err
	case st.State == swarm.TaskStateComplete:
		return "the container exited with code 0"
	case t.DesiredState != swarm.TaskStateRunning:
		return ""
	case st.State == swarm.TaskStateReady: // it is about to start
		return ""
	case st.State == swarm.TaskStateStarting:
		return "its container is being started, or has not passed its health check yet"
	case st.State == swarm.TaskStatePreparing:
		return "its image is being pulled"
	default:
		return st.Message
	}
}

// lackingSince returns when the first of some tasks that do not run ended, or was created if it
// has not started.
func lackingSince(tasks []swarm.Task) (since time.Time) {
	for _, t := range tasks {
		switch {
		case died(t):
			since = earliest(since, t.Status.Timestamp)
		case onItsWay(t):
			since = earliest(since, t.CreatedAt)
		}
	}
	return since
}
