package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/events"
	"golang.org/x/sys/unix"

	"skep/admin/api"
	"skep/store/labelspec"
)

// The engine's event "die" does not say why a container has exited. The events around it do: "kill" precedes an
// orderly stop, "oom" a kill by the kernel, and "destroy" follows a forced removal. If the stop signal is SIGKILL, only
// "stop" tells a stop from a kill.

const (
	serviceLabel = "com.docker.swarm.service.name"
	projectLabel = "com.docker.compose.project"
	// oomWait is how long "die" may follow "oom", and removalWait how long "destroy" may follow "die".
	oomWait, removalWait = 3 * time.Second, 10 * time.Second
	// killedCode is the exit code of a process that SIGKILL has ended.
	killedCode = 128 + int(unix.SIGKILL)
	// lostCode is the exit code of a container whose end nobody saw.
	lostCode = 255
	// signalEffect is how long after a signal an exit is put down to it.
	signalEffect = 10 * time.Second
)

func concernsExits(m events.Message) bool {
	if m.Type != events.ContainerEventType {
		return false
	}
	switch m.Action {
	case events.ActionDie, events.ActionOOM, events.ActionKill, events.ActionStop, events.ActionDestroy,
		events.ActionHealthStatusHealthy, events.ActionHealthStatusUnhealthy:
		step := m.Actor.Attributes[labelspec.BuildStep]
		return step == "" || step != m.Actor.Attributes["image"] // a build reports its own failure
	default:
		return false
	}
}

// exits finds the crashes and OOM kills among the engine's events.
type exits struct {
	node        func() string
	memoryLimit func(container string) int64
	// booted is the start of this process if it is the first since the machine booted, and else zero.
	booted time.Time
	// running has what is known of containers that have not exited yet, by ID.
	running map[string]containerState
	// undecided has the records that the container's next event may still withdraw, by its ID.
	undecided map[string]undecided
}

type containerState struct {
	// stopSignal is the first signal that was sent to end the container, or 0.
	stopSignal  unix.Signal
	lastSignal  time.Time
	isUnhealthy bool
	// isStopped is set if "stop" has overtaken "die".
	isStopped bool
}

type undecided struct {
	record record
	until  time.Time
}

func newExits(node func() string, memoryLimit func(string) int64) *exits {
	return &exits{node: node, memoryLimit: memoryLimit, running: map[string]containerState{}, undecided: map[string]undecided{}}
}

// observe returns the records that an event decides.
func (x *exits) observe(m events.Message) (decided []record) {
	id := m.Actor.ID
	state := x.running[id]
	switch m.Action {
	case events.ActionKill:
		number, _ := strconv.Atoi(m.Actor.Attributes["signal"])
		isReload := slices.Contains([]unix.Signal{unix.SIGHUP, unix.SIGUSR1, unix.SIGUSR2}, unix.Signal(number))
		if !isReload {
			state.stopSignal = cmp.Or(state.stopSignal, unix.Signal(number))
		}
		state.lastSignal = timeOf(m)
		x.running[id] = state
	case events.ActionOOM:
		decided = x.take(id)
		text := "lost a process to the OOM killer, but its main process was not killed" + x.limitOf(id)
		x.undecided[id] = undecided{x.recordOf(m, api.EventOOM, "child", text), timeOf(m).Add(oomWait)}
	case events.ActionDie:
		delete(x.running, id)
		return x.exited(m, state)
	case events.ActionStop:
		if !state.lastSignal.IsZero() {
			state.isStopped = true
			x.running[id] = state
			return nil
		}
		return slices.DeleteFunc(x.take(id), func(r record) bool { return r.Kind == api.EventCrash })
	case events.ActionDestroy:
		delete(x.running, id)
		return slices.DeleteFunc(x.take(id), func(r record) bool { return r.Kind == api.EventCrash })
	default:
		state.isUnhealthy = m.Action == events.ActionHealthStatusUnhealthy
		x.running[id] = state
	}
	return decided
}

func (x *exits) exited(m events.Message, state containerState) []record {
	id, attributes := m.Actor.ID, m.Actor.Attributes
	code, _ := strconv.Atoi(attributes["exitCode"])
	seconds, _ := strconv.Atoi(attributes["execDuration"])
	exit := fmt.Sprintf("exit code %d after running for %s", code, time.Duration(max(seconds, 0))*time.Second)
	isTask := attributes[serviceLabel] != ""
	earlier := x.take(id)
	hasOOM := len(earlier) > 0 && earlier[0].Kind == api.EventOOM
	// A program may survive a signal, as Java does SIGQUIT, and crash days later.
	hasSurvived := state.stopSignal != 0 && !state.isStopped && timeOf(m).Sub(state.lastSignal) > signalEffect
	predatesBoot := timeOf(m).Add(-time.Duration(seconds) * time.Second).Before(x.booted)
	switch {
	case code == lostCode && predatesBoot: // it has ended with the machine, and the reboot is the event
	case hasOOM && (state.stopSignal == 0 || hasSurvived) && code == killedCode:
		return []record{x.recordOf(m, api.EventOOM, "main", "was killed by the OOM killer, with "+exit+x.limitOf(id))}
	case state.lastSignal.IsZero() && code != 0:
		return append(earlier, x.recordOf(m, api.EventCrash, code, "crashed with "+exit))
	case state.stopSignal != 0 && isTask && state.isUnhealthy:
		return append(earlier, x.recordOf(m, api.EventCrash, "unhealthy", "failed its health check and was stopped, with "+exit))
	case (hasSurvived || state.stopSignal == 0) && !state.isStopped && code != 0:
		// Either a crash, or a stop that was slow, or whose signal usually means "reload".
		x.undecided[id] = undecided{x.recordOf(m, api.EventCrash, code, "crashed with "+exit), timeOf(m).Add(removalWait)}
	case state.stopSignal == unix.SIGKILL && isTask && !state.isStopped: // either 'docker kill', or the removal of the task
		x.undecided[id] = undecided{x.recordOf(m, api.EventCrash, "killed", "was killed through the API, with "+exit), timeOf(m).Add(removalWait)}
	}
	return earlier
}

// settle returns the records that no event has withdrawn in time.
func (x *exits) settle(now time.Time) (decided []record) {
	for id, u := range x.undecided {
		if isClockBack := u.until.Sub(now) > removalWait; isClockBack || !now.Before(u.until) {
			decided = append(decided, x.take(id)...)
		}
	}
	return decided
}

func (x *exits) take(id string) []record {
	u, ok := x.undecided[id]
	if !ok {
		return nil
	}
	delete(x.undecided, id)
	return []record{u.record}
}

func (x *exits) limitOf(id string) string {
	switch limit := x.memoryLimit(id); {
	case limit > 0:
		return "; its memory limit is " + units.BytesSize(float64(limit))
	case limit == 0:
		return "; it has no memory limit, so the machine ran out of memory"
	}
	return ""
}

// recordOf returns an event of a container. The tasks of a service that fail for one cause are one series.
func (x *exits) recordOf(m events.Message, kind api.EventKind, cause any, what string) record {
	attributes := m.Actor.Attributes
	name, image := attributes["name"], imageName(attributes["image"])
	r := record{Source: image} // containers that are run once have ever new names
	r.TimelineEvent = api.TimelineEvent{Time: timeOf(m), Kind: kind, Failed: true, Node: x.node(), Container: name}
	r.Stack = cmp.Or(attributes[labelspec.Stack], attributes[projectLabel])
	subject := "container " + name
	if service := attributes[serviceLabel]; service != "" {
		subject = "a task of service " + service
		r.Services = []string{service}
		r.Source = service
	}
	r.Text = fmt.Sprintf("%s (image %s) on node %s %s", subject, image, r.Node, what)
	return repeating(r, subject, attributes["image"], cause, r.Node)
}

func timeOf(m events.Message) time.Time { return time.Unix(0, m.TimeNano) }
