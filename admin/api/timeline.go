package api

import "time"

// Timeline has the events of a period.
type Timeline struct {
	Since, Until time.Time
	// Events are ordered by time, the oldest first.
	Events []TimelineEvent
	// Omitted counts the older events that were left out because of the limit.
	Omitted int `json:",omitempty"`
	// Gaps are the nodes whose events are missing.
	Gaps []HistoryGap `json:",omitempty"`
	// OnlyNode is the name of the replying node if it is not a manager, and so has asked no other node.
	OnlyNode string `json:",omitempty"`
}

// TimelineEvent is something that has happened in the swarm.
type TimelineEvent struct {
	Time time.Time
	// End is when an event with a duration finished, or when the last of repeated events happened.
	End  time.Time `json:",omitzero"`
	Kind EventKind
	// Text describes the event in one sentence without a full stop.
	Text string
	// Failed is set for bad news, such as a crash, a failed backup or the start of a problem.
	Failed bool `json:",omitempty"`
	// Count is the number of repetitions that this event stands for, if there were several.
	Count int `json:",omitempty"`
	// These name the objects that the event concerns.
	Node      string   `json:",omitempty"`
	Services  []string `json:",omitempty"`
	Stack     string   `json:",omitempty"`
	Container string   `json:",omitempty"`
	Volume    string   `json:",omitempty"`
}

// EventKind is the kind of a [TimelineEvent].
type EventKind string

// The kinds of events.
const (
	// EventRelease is a release of a stack, or an update of a service outside of one.
	EventRelease EventKind = "release"
	EventCrash   EventKind = "crash"
	EventOOM     EventKind = "oom"
	// EventReboot is a boot of a machine, and EventStart any other start of Skep on it.
	EventReboot EventKind = "reboot"
	EventStart  EventKind = "start"
	// EventNode is a node that was lost or has returned.
	EventNode     EventKind = "node"
	EventElection EventKind = "election"
	EventFailover EventKind = "failover"
	EventBackup   EventKind = "backup"
	EventJob      EventKind = "job"
	// EventDeletion is data that a node has deleted to free disk space.
	EventDeletion EventKind = "deletion"
	// EventProblem is the start of a problem of skep status, and EventResolved its end.
	EventProblem  EventKind = "problem"
	EventResolved EventKind = "resolved"
)

// EventKinds returns all kinds of events.
func EventKinds() []EventKind {
	return []EventKind{
		EventRelease, EventCrash, EventOOM, EventReboot, EventStart, EventNode, EventElection, EventFailover,
		EventBackup, EventJob, EventDeletion, EventProblem, EventResolved,
	}
}
