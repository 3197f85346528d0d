package timeline

import (
	"context"
	"fmt"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/admin/api"
	"skep/exec/room"
)

// processID is the ID of a record that is no event. It describes the node's latest process: Result is its version, and
// End is set when it stops in an orderly way.
const processID = "process"

// startRecords returns the record of a new process, and the event of its start. previous has the record of the process
// before, if there is one.
func startRecords(previous []record, node, version string, hasBooted bool, now time.Time) (process, start record) {
	process = record{ID: processID, Result: version}
	process.Time = now
	process.Text = processID
	start = record{ID: identity("start", now.UnixNano())}
	start.TimelineEvent = api.TimelineEvent{Time: now, Kind: api.EventStart, Node: node}
	if len(previous) == 0 {
		start.Text = fmt.Sprintf("Skep %s started on node %s, and began to record its history", version, node)
		return process, start
	}
	if hasBooted {
		start.Kind = api.EventReboot
	}
	before := previous[0]
	process.Revision = before.Revision + 1
	start.Failed = before.End.IsZero()
	switch {
	case hasBooted && start.Failed:
		start.Text = fmt.Sprintf("node %s rebooted without an orderly shutdown, as after a power cut, a reset or a kernel crash", node)
	case hasBooted:
		start.Text = fmt.Sprintf("node %s rebooted after an orderly shutdown, and was down for %s", node, lasted(before.End, now))
	case start.Failed:
		start.Text = fmt.Sprintf("Skep restarted on node %s after it had crashed or was killed; the machine kept running", node)
	default:
		start.Text = fmt.Sprintf("Skep restarted on node %s after a stop of %s; the machine kept running", node, lasted(before.End, now))
	}
	if before.Result != version {
		start.Text += fmt.Sprintf("; the version changed from %s to %s", before.Result, version)
	}
	return process, start
}

// Observe takes an event of the container engine. It never blocks.
func (r *Recorder) Observe(m events.Message) {
	if !concernsExits(m) {
		return
	}
	select {
	case r.containerEvents <- m:
	default:
	}
}

// Deleted takes data that the node has deleted from the disk of dir for lack of space. It never blocks.
func (r *Recorder) Deleted(dir string, s room.Spare) {
	deletion := record{Source: s.Kind.String()}
	deletion.TimelineEvent = api.TimelineEvent{
		Time: time.Now(), Kind: api.EventDeletion, Text: fmt.Sprintf("to free space on the disk of %s, deleted %s: %s", dir, s.Kind, s.Name),
	}
	if s.Kind >= room.Base { // these protect a volume's data
		deletion.Volume = s.Name
		deletion.Failed = true
	}
	select {
	case r.deletions <- deletion:
	default:
	}
}

// watchNode records the queued events until ctx ends.
func (r *Recorder) watchNode(ctx context.Context, hasBooted bool) {
	exits := newExits(r.config.Name, func(id string) int64 { return r.config.MemoryLimit(ctx, id) })
	if hasBooted {
		exits.booted = r.started
	}
	var settled <-chan time.Time
	for ctx.Err() == nil || len(r.containerEvents)+len(r.deletions) > 0 {
		select {
		case m := <-r.containerEvents:
			r.journal.add(time.Now(), exits.observe(m)...)
		case deletion := <-r.deletions:
			deletion.Node = r.config.Name()
			deletion.Text = fmt.Sprintf("node %s: %s", deletion.Node, deletion.Text)
			r.journal.add(time.Now(), repeating(deletion, deletion.Source, deletion.Volume))
		case <-settled:
			settled = nil
			r.journal.add(time.Now(), exits.settle(time.Now())...)
		case <-ctx.Done():
		}
		if settled == nil && len(exits.undecided) > 0 {
			settled = time.After(time.Second)
		}
	}
}
