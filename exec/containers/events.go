package containers

import (
	"maps"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/events"
)

// publish sends an event of a container. more is further attributes: key, value, ….
func (e *Engine) publish(c *instance, action events.Action, more ...string) {
	r := c.rec()
	attrs := maps.Clone(r.Config.Labels)
	if attrs == nil {
		attrs = map[string]string{}
	}
	attrs["image"], attrs["name"] = r.Config.Image, r.Name
	for i := 0; i+1 < len(more); i += 2 {
		attrs[more[i]] = more[i+1]
	}
	e.publishEvent(events.ContainerEventType, action, c.id, attrs)
}

// publishVolumes sends a mount or unmount event for each volume of a container.
func (e *Engine) publishVolumes(c *instance, action events.Action) {
	for _, p := range c.rec().Mounts {
		if p.Volume == "" {
			continue
		}
		attrs := map[string]string{"driver": p.Point.Driver, "container": c.id}
		if action == events.ActionMount {
			attrs["destination"], attrs["propagation"] = p.Point.Destination, string(p.Point.Propagation)
			attrs["read/write"] = strconv.FormatBool(p.Point.RW)
		}
		e.publishEvent(events.VolumeEventType, action, p.Volume, attrs)
	}
}

func (e *Engine) publishEvent(kind events.Type, action events.Action, id string, attrs map[string]string) {
	if e.cfg.Publish == nil {
		return
	}
	now := time.Now()
	e.cfg.Publish(events.Message{
		Type: kind, Action: action,
		Actor: events.Actor{ID: id, Attributes: attrs},
		Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
	})
}

func (e *Engine) publishDie(c *instance, s status) {
	e.publishVolumes(c, events.ActionUnmount)
	took := s.FinishedAt.Sub(s.StartedAt)
	e.publish(c, events.ActionDie, "exitCode", strconv.Itoa(s.ExitCode),
		"execDuration", strconv.Itoa(int(took.Seconds())))
}
