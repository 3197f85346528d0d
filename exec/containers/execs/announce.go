package execs

import (
	"maps"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/record"
)

// Publisher sends the events of containers and of the volumes that they mount.
type Publisher struct {
	Send func(events.Message) // may be nil
}

// Container sends an event of a container. more is further attributes: key, value, ….
func (pub Publisher) Container(c record.Live, action events.Action, more ...string) {
	r := c.Record()
	attrs := maps.Clone(r.Config.Labels)
	if attrs == nil {
		attrs = map[string]string{}
	}
	attrs["image"], attrs["name"] = r.Config.Image, r.Name
	for i := 0; i+1 < len(more); i += 2 {
		attrs[more[i]] = more[i+1]
	}
	pub.publishEvent(events.ContainerEventType, action, r.ID, attrs)
}

// Volumes sends a mount or unmount event for each volume of a container.
func (pub Publisher) Volumes(c record.Live, action events.Action) {
	r := c.Record()
	for _, p := range r.Mounts {
		if p.Volume == "" {
			continue
		}
		attrs := map[string]string{"driver": p.Point.Driver, "container": r.ID}
		if action == events.ActionMount {
			attrs["destination"], attrs["propagation"] = p.Point.Destination, string(p.Point.Propagation)
			attrs["read/write"] = strconv.FormatBool(p.Point.RW)
		}
		pub.publishEvent(events.VolumeEventType, action, p.Volume, attrs)
	}
}

func (pub Publisher) publishEvent(kind events.Type, action events.Action, id string, attrs map[string]string) {
	if pub.Send == nil {
		return
	}
	now := time.Now()
	pub.Send(events.Message{
		Type: kind, Action: action,
		Actor: events.Actor{ID: id, Attributes: attrs},
		Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
	})
}

// Die sends the events for the end of a container's process.
func (pub Publisher) Die(c record.Live, s record.Status, willRestart bool) {
	pub.Volumes(c, events.ActionUnmount)
	took := s.FinishedAt.Sub(s.StartedAt)
	attrs := []string{"exitCode", strconv.Itoa(s.ExitCode), "execDuration", strconv.Itoa(int(took.Seconds()))}
	if willRestart {
		attrs = append(attrs, "restarting", "true")
	}
	pub.Container(c, events.ActionDie, attrs...)
}
