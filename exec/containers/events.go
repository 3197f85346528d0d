package containers

import (
	"maps"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/record"
)

// publisher turns changes of containers into events.
type publisher struct {
	send func(events.Message) // may be nil
}

// publish sends an event of a container. more is further attributes: key, value, ….
func (pub publisher) publish(c *instance, action events.Action, more ...string) {
	r := c.Record()
	attrs := maps.Clone(r.Config.Labels)
	if attrs == nil {
		attrs = map[string]string{}
	}
	attrs["image"], attrs["name"] = r.Config.Image, r.Name
	for i := 0; i+1 < len(more); i += 2 {
		attrs[more[i]] = more[i+1]
	}
	pub.publishEvent(events.ContainerEventType, action, c.id, attrs)
}

// publishVolumes sends a mount or unmount event for each volume of a container.
func (pub publisher) publishVolumes(c *instance, action events.Action) {
	for _, p := range c.Record().Mounts {
		if p.Volume == "" {
			continue
		}
		attrs := map[string]string{"driver": p.Point.Driver, "container": c.id}
		if action == events.ActionMount {
			attrs["destination"], attrs["propagation"] = p.Point.Destination, string(p.Point.Propagation)
			attrs["read/write"] = strconv.FormatBool(p.Point.RW)
		}
		pub.publishEvent(events.VolumeEventType, action, p.Volume, attrs)
	}
}

func (pub publisher) publishEvent(kind events.Type, action events.Action, id string, attrs map[string]string) {
	if pub.send == nil {
		return
	}
	now := time.Now()
	pub.send(events.Message{
		Type: kind, Action: action,
		Actor: events.Actor{ID: id, Attributes: attrs},
		Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
	})
}

func (pub publisher) publishDie(c *instance, s record.Status) {
	pub.publishVolumes(c, events.ActionUnmount)
	took := s.FinishedAt.Sub(s.StartedAt)
	pub.publish(c, events.ActionDie, "exitCode", strconv.Itoa(s.ExitCode),
		"execDuration", strconv.Itoa(int(took.Seconds())))
}
