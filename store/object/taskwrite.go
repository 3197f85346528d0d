package object

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object/direct"
)

// WriteDirect implements [Direct].
func (t *Task) WriteDirect(w *direct.Writer) {
	at := w.Struct()
	text := func(key byte, s string) {
		if s != "" {
			w.Number(at, key).Text(s)
		}
	}
	number := func(key byte, n int64) {
		if n != 0 {
			w.Number(at, key).Int(n)
		}
	}
	text(1, t.ID)
	text(2, t.ServiceID)
	if t.SpecVersion.Index != 0 {
		writeVersion(w.Number(at, 3), t.SpecVersion)
	}
	number(4, int64(t.Slot))
	text(5, t.NodeID)
	text(6, string(t.DesiredState))
	writeStatus(w.Number(at, 7), &t.Status)
	number(8, t.AppliedAt)
	number(9, t.RunningSince)
	if len(t.Ports) > 0 {
		writePorts(w.Number(at, 10), t.Ports)
	}
	number(11, t.NotBefore)
	text(12, t.Replaces)
	if t.JobIteration != nil {
		writeVersion(w.Number(at, 13), *t.JobIteration)
	}
	if len(t.Networks) > 0 {
		writeNetworks(w.Number(at, 14), t.Networks)
	}
	if t.Leaving {
		w.Number(at, 15).True()
	}
	if t.Version.Index != 0 {
		writeVersion(w.Name(at, "Version"), t.Version)
	}
	w.Name(at, "CreatedAt").Time(t.CreatedAt)
	w.Name(at, "UpdatedAt").Time(t.UpdatedAt)
}

func writeVersion(w *direct.Writer, v swarm.Version) { w.OptionalUint(w.Struct(), "Index", v.Index) }

func writeStatus(w *direct.Writer, s *swarm.TaskStatus) {
	at := w.Struct()
	w.OptionalText(at, "Err", s.Err)
	w.OptionalText(at, "State", string(s.State))
	w.OptionalText(at, "Message", s.Message)
	w.Name(at, "Timestamp").Time(s.Timestamp)
	if ports := s.PortStatus.Ports; len(ports) > 0 {
		inner := w.Name(at, "PortStatus").Struct()
		writePorts(w.Name(inner, "Ports"), ports)
	}
	if c := s.ContainerStatus; c != nil {
		inner := w.Name(at, "ContainerStatus").Struct()
		w.Name(inner, "PID").Int(int64(c.PID))
		w.Name(inner, "ExitCode").Int(int64(c.ExitCode))
		w.Name(inner, "ContainerID").Text(c.ContainerID)
	}
}

func writePorts(w *direct.Writer, ports []swarm.PortConfig) {
	w.List(len(ports))
	for _, p := range ports {
		at := w.Struct()
		w.OptionalText(at, "Name", p.Name)
		w.OptionalText(at, "Protocol", string(p.Protocol))
		w.OptionalUint(at, "TargetPort", uint64(p.TargetPort))
		w.OptionalText(at, "PublishMode", string(p.PublishMode))
		w.OptionalUint(at, "PublishedPort", uint64(p.PublishedPort))
	}
}

func writeNetworks(w *direct.Writer, networks []TaskNetwork) {
	w.List(len(networks))
	for _, n := range networks {
		at := w.Struct()
		w.Number(at, 1).Text(n.ID)
		if len(n.Addresses) > 0 {
			w.Number(at, 2).List(len(n.Addresses))
		}
		for _, a := range n.Addresses {
			b, _ := a.AppendBinary(make([]byte, 0, 17)) // it has no errors
			w.Bytes(b)
		}
		if len(n.Aliases) > 0 {
			w.Number(at, 3).List(len(n.Aliases))
		}
		for _, alias := range n.Aliases {
			w.Text(alias)
		}
	}
}
