package wire

import (
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/migration"
	"skep/store/object"
	"skep/store/plaintext"
)

const (
	// maxText is the largest length of a text in a status, in bytes.
	maxText = 4096
	// maxStatus is the largest size of a status in bytes, so that many fit in a frame.
	maxStatus = 64 << 10
)

// NewTaskStatus returns a task's status in a form that every manager accepts. A status
// that managers could not read would be sent again and again and hold up all others.
// size is its size in a frame.
func NewTaskStatus(id string, r object.TaskReport) (t TaskStatus, size int) {
	s := migration.LowerStatus(r)
	// The texts quote containers and registries, and Docker's client prints them to the user's terminal as they are.
	s.Message, s.Err = shorten(plaintext.Defuse(s.Message)), shorten(plaintext.Defuse(s.Err))
	t = TaskStatus{ID: id, Status: s}
	size, err := t.readable()
	if err == nil {
		return t, size
	}
	t.Status = swarm.TaskStatus{
		Timestamp: time.Unix(s.Timestamp.Unix(), 0), State: s.State, Message: s.Message,
		Err: shorten(fmt.Sprintf("%s (the rest of the status cannot be sent: %v)", s.Err, err)),
	}
	if size, err = t.readable(); err != nil { // the time is at fault
		t.Status.Timestamp = time.Time{}
		size, _ = t.readable()
	}
	return t, size
}

// Report returns what the node has reported.
func (t TaskStatus) Report() object.TaskReport { return migration.RaiseStatus(t.Status) }

// readable checks that a manager can decode the status, and returns its encoded size.
func (t TaskStatus) readable() (size int, err error) {
	b, err := Encode(t)
	if err != nil {
		return 0, err
	}
	if len(b) > maxStatus {
		return len(b), fmt.Errorf("it has %d bytes", len(b))
	}
	return len(b), object.Decode(b, new(TaskStatus))
}

// maxDescription is the largest size of a node's description in bytes.
const maxDescription = 64 << 10

// FitDescription returns a node's description in a form that managers accept. If parts
// had to be left out, the error says why.
func FitDescription(d swarm.NodeDescription) (swarm.NodeDescription, error) {
	b, err := Encode(d)
	if err == nil && len(b) > maxDescription {
		err = fmt.Errorf("it has %d bytes, more than %d", len(b), maxDescription)
	}
	if err == nil {
		err = object.Decode(b, new(swarm.NodeDescription))
	}
	if err == nil {
		return d, nil
	}
	least := swarm.NodeDescription{
		Hostname: shorten(d.Hostname), Platform: d.Platform, TLSInfo: d.TLSInfo,
		Resources: swarm.Resources{NanoCPUs: d.Resources.NanoCPUs, MemoryBytes: d.Resources.MemoryBytes},
		Engine:    swarm.EngineDescription{EngineVersion: d.Engine.EngineVersion},
	}
	if level, ok := d.Engine.Labels[labelspec.Format]; ok {
		least.Engine.Labels = map[string]string{labelspec.Format: shorten(level)}
	}
	if b, err := Encode(least); err != nil || len(b) > maxDescription {
		least = swarm.NodeDescription{Hostname: least.Hostname, Resources: least.Resources}
	}
	return least, fmt.Errorf("labels, plugins and generic resources are left out of the description: %w", err)
}

// shorten cuts a text to maxText bytes, between two characters.
func shorten(text string) string {
	const more = " […]"
	if len(text) <= maxText {
		return text
	}
	end := maxText - len(more)
	for i := end; i > end-utf8.UTFMax; i-- {
		if utf8.RuneStart(text[i]) {
			end = i
			break
		}
	}
	return text[:end] + more
}
