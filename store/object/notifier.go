package object

import "github.com/moby/moby/api/types/swarm"

// KindNotifier is the kind of [Notifier].
const KindNotifier Kind = "notifier"

// Notifier is an address to which the leader posts the swarm's problems.
type Notifier struct {
	ID string
	swarm.Meta
	Name string
	// URL and Headers are secret.
	URL     string
	Headers map[string]string
	// Format names the form of the request. Template is its body if the form is the user's own.
	Format, Template string
	// Heartbeat is the time between two pings, in nanoseconds, if the notifier gets those in place
	// of problems.
	Heartbeat int64 `cbor:",omitempty"`
	// Told are the problems that were posted and whose end was not. A new leader goes on from them.
	Told []Notice
	// Error is why the last request failed, and Failing since when they do, in Unix nanoseconds.
	Error   string
	Failing int64
}

// Notice is a problem that a [Notifier] was told of.
type Notice struct {
	// Key stays the same while the problem lasts, also if its words change.
	Key        string
	What, Node string
	// Since is when the problem was first seen, in Unix nanoseconds.
	Since int64
	// About is the problem's data, for the message of its end.
	About *NoticeData `cbor:",omitempty"`
}

// NoticeData has the kind, the severity and the subject of a problem.
type NoticeData struct {
	Kind, Severity   string
	Type, Name, Part string
}

// Kind implements [Object].
func (*Notifier) Kind() Kind { return KindNotifier }

// Key implements [Object].
func (n *Notifier) Key() string { return n.ID }

// Metadata implements [Object].
func (n *Notifier) Metadata() *swarm.Meta { return &n.Meta }

// Clone implements [Object].
func (n *Notifier) Clone() Object { return deepCopy(n) }
