package object

// Docker's task status has only two texts, Message and Err, called sentences here. Nodes report no reason besides them,
// and Docker's API shows none. This file derives a [Reason] and a [Serving] from the sentences, and is the only code that
// may compare them. Version 1.2.0 compares the same sentences, so their wording must not change.

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

const (
	messageStarted       = "started"
	messageServesNotYet  = "starting: its container runs, and does not serve its ports yet"
	messageServesSome    = "started, but it does not listen on all of its ports"
	messageServesNone    = "started, but it listens on none of its ports"
	messagePassed        = "started, and the update need not wait for its requests"
	messageFailsRequests = "started, but it fails its requests"
	messageEvicted       = "task rejected by constraint enforcer"
	messageDisplaced     = "stopped because its volume moves or changes"

	errorSilent   = "it has been sent requests, and has answered none"
	errorDoubtful = "some of its first requests have failed"
	errorEvicted  = "assigned node no longer meets constraints"
	// errorAwaitsVolumes is followed by a JSON array of paths.
	errorAwaitsVolumes = "waiting for swarm volumes at "
)

// The beginnings of the errors that other packages write.
const (
	// NotServing is followed by a description such as "does not listen on port 80 yet".
	NotServing = "its container "
	// WaitsFor is followed by the service or command that the task waits for.
	WaitsFor = "waits for "
	// MayBeOld begins the error that the API shows for any task while the swarm has no leader.
	MayBeOld = "may be old: "
)

// MayMigrate ends a [NotServing] error if the program listens nowhere yet, and has data that it could be changing.
const MayMigrate = ", and may be running a migration"

// The message of a failed task begins with one of these if it says why the container ended. The
// task's error stays Docker's text, which clients compare.
const (
	LastLogLine       = "last line of its log: "
	HealthCheckOutput = "its health check said: "
)

// LastWords returns the message of a status if it says why the container ended, and else "".
func LastWords(s swarm.TaskStatus) string {
	if strings.HasPrefix(s.Message, LastLogLine) || strings.HasPrefix(s.Message, HealthCheckOutput) {
		return s.Message
	}
	return ""
}

// MayBeMigrating reports whether stopping a task could cut a migration that its program runs before it listens. A task
// that has only just started counts too, because its node says more only after some seconds.
func MayBeMigrating(s swarm.TaskStatus) bool {
	hasJustStarted := s.Err == "" && ServingOf(s) == ServesNotYet
	return s.State == swarm.TaskStateStarting && (hasJustStarted || strings.HasSuffix(s.Err, MayMigrate))
}

// AwaitsVolumes returns the error of a task whose node asks for the records of its anonymous volumes, by their paths.
func AwaitsVolumes(targets []string) string {
	list, _ := json.Marshal(targets) // strings cannot fail
	return errorAwaitsVolumes + string(list)
}

// AwaitedVolumes returns the paths of [AwaitsVolumes], or nil for any other status.
func AwaitedVolumes(s swarm.TaskStatus) (targets []string) {
	list, awaits := strings.CutPrefix(s.Err, errorAwaitsVolumes)
	if !awaits || s.State != swarm.TaskStatePreparing || json.Unmarshal([]byte(list), &targets) != nil {
		return nil
	}
	return targets
}

// ReasonOf returns the reason that the sentences of a status give. For a stored task, use [Task.Reason].
func ReasonOf(s swarm.TaskStatus) Reason {
	switch {
	case s.Message == messageEvicted || s.Err == errorEvicted:
		return ReasonEvicted
	case s.Message == messageDisplaced:
		return ReasonDisplaced
	case s.Message == messageFailsRequests:
		return ReasonFailsRequests
	case s.Err == "" || strings.HasPrefix(s.Err, MayBeOld):
		return ReasonNone
	case strings.HasPrefix(s.Err, WaitsFor):
		return ReasonHeld
	case Rank(s.State) < Rank(swarm.TaskStateAssigned):
		return reasonToWait(s.Err)
	case s.State == swarm.TaskStateStarting && strings.HasPrefix(s.Err, NotServing):
		return ReasonNotServing
	case s.State == swarm.TaskStateRunning:
		return reasonWhileRunning(s.Err)
	default:
		return reasonToEnd(s.Err)
	}
}

// reasonToWait classifies the error of a task that has no node yet, by whether its wait ends by itself.
func reasonToWait(err string) Reason {
	temporary := []string{
		"waiting for the address", " waits for the files ", " is moving ", " is being ", "not confirmed",
		"until a task has stopped", "the previous task is still stopping",
	}
	if slices.ContainsFunc(temporary, func(words string) bool { return strings.Contains(err, words) }) {
		return ReasonDelayed
	}
	return ReasonUnplaceable
}

func reasonWhileRunning(err string) Reason {
	switch {
	case err == errorSilent:
		return ReasonSilent
	case err == errorDoubtful:
		return ReasonDoubtful
	case err == labelspec.Unchecked:
		return ReasonUnchecked
	case strings.HasPrefix(err, labelspec.Unhealthy):
		return ReasonUnhealthy
	default:
		return ReasonOther
	}
}

func reasonToEnd(err string) Reason {
	switch {
	case Untrusted(err) && (strings.Contains(err, "the rule denies it") || strings.Contains(err, "no rule matches")):
		return ReasonUntrustedName
	case Untrusted(err):
		return ReasonUntrustedImage
	// A restored swarm has tasks whose containers are gone, or were on the machine that it replaces.
	case strings.Contains(err, "exit status lost") || strings.HasPrefix(err, "No such container: "):
		return ReasonLost
	default:
		return ReasonOther
	}
}

// Untrusted reports whether the text of an error is a node's refusal of an image by its trust rules.
func Untrusted(err string) bool { return strings.Contains(err, "untrusted image ") }

// RejectedForRoom reports whether a task's node had no disk space to prepare it. That is no [Reason], because managers
// of version 1.0.0 would derive another from the same status.
func (t *Task) RejectedForRoom() bool {
	return t.Status.State == swarm.TaskStateRejected && strings.Contains(t.Status.Err, "no space left on ")
}

// ServingOf returns what the message of a status says that the task serves. For a stored task, use
// [Task.Serving].
func ServingOf(s swarm.TaskStatus) Serving {
	switch s.Message {
	case messageServesNotYet:
		return ServesNotYet
	case messageServesSome:
		return ServesSomePorts
	case messageServesNone:
		return ServesNoPorts
	case messagePassed:
		return ServesRequests
	default:
		return ServesAsAsked
	}
}

// SameSentences reports whether two statuses read the same.
func SameSentences(a, b swarm.TaskStatus) bool { return a.Message == b.Message && a.Err == b.Err }

// Says reports whether a task's status already has this error text, so that the caller can skip a write.
func (t *Task) Says(err string) bool { return t.Status.Err == err }
