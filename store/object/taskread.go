package object

import (
	"net/netip"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object/direct"
)

// ReadDirect implements [Direct].
func (t *Task) ReadDirect(r *direct.Reader) {
	f := r.Struct()
	if f.Number(1) {
		t.ID = r.Text()
	}
	if f.Number(2) {
		t.ServiceID = r.Text()
	}
	if f.Number(3) {
		t.SpecVersion = readVersion(r)
	}
	if f.Number(4) {
		t.Slot = r.Int()
	}
	if f.Number(5) {
		t.NodeID = r.Text()
	}
	if f.Number(6) {
		t.DesiredState = readState(r)
	}
	if f.Number(7) {
		t.Status = readStatus(r)
	}
	if f.Number(8) {
		t.AppliedAt = int64(r.Int())
	}
	if f.Number(9) {
		t.RunningSince = int64(r.Int())
	}
	if f.Number(10) {
		t.Ports = direct.List(r, readPort)
	}
	if f.Number(11) {
		t.NotBefore = int64(r.Int())
	}
	if f.Number(12) {
		t.Replaces = r.Text()
	}
	if f.Number(13) {
		t.JobIteration = new(readVersion(r))
	}
	if f.Number(14) {
		t.Networks = direct.List(r, readNetwork)
	}
	if f.Number(15) {
		t.Leaving = r.True()
	}
	if f.Name("Version") {
		t.Version = readVersion(r)
	}
	if f.Name("CreatedAt") {
		t.CreatedAt = r.Time()
	}
	if f.Name("UpdatedAt") {
		t.UpdatedAt = r.Time()
	}
	f.End()
}

func readVersion(r *direct.Reader) (v swarm.Version) {
	f := r.Struct()
	if f.Name("Index") {
		v.Index = r.Uint()
	}
	f.End()
	return v
}

func readState(r *direct.Reader) swarm.TaskState {
	return swarm.TaskState(r.Word("running", "shutdown", "new", "pending", "assigned", "complete", "failed"))
}

func readStatus(r *direct.Reader) (s swarm.TaskStatus) {
	f := r.Struct()
	if f.Name("Err") {
		s.Err = r.Text()
	}
	if f.Name("State") {
		s.State = readState(r)
	}
	if f.Name("Message") {
		s.Message = r.Word("started", "shutdown", "finished")
	}
	if f.Name("Timestamp") {
		s.Timestamp = r.Time()
	}
	if f.Name("PortStatus") {
		s.PortStatus = readPortStatus(r)
	}
	if f.Name("ContainerStatus") {
		s.ContainerStatus = new(readContainer(r))
	}
	f.End()
	return s
}

func readPortStatus(r *direct.Reader) (s swarm.PortStatus) {
	f := r.Struct()
	if f.Name("Ports") {
		s.Ports = direct.List(r, readPort)
	}
	f.End()
	return s
}

func readContainer(r *direct.Reader) (c swarm.ContainerStatus) {
	f := r.Struct()
	if f.Name("PID") {
		c.PID = r.Int()
	}
	if f.Name("ExitCode") {
		c.ExitCode = r.Int()
	}
	if f.Name("ContainerID") {
		c.ContainerID = r.Text()
	}
	f.End()
	return c
}

func readPort(r *direct.Reader) (p swarm.PortConfig) {
	f := r.Struct()
	if f.Name("Name") {
		p.Name = r.Text()
	}
	if f.Name("Protocol") {
		p.Protocol = network.IPProtocol(r.Word("tcp", "udp"))
	}
	if f.Name("TargetPort") {
		p.TargetPort = r.Uint32()
	}
	if f.Name("PublishMode") {
		p.PublishMode = swarm.PortConfigPublishMode(r.Word("ingress", "host"))
	}
	if f.Name("PublishedPort") {
		p.PublishedPort = r.Uint32()
	}
	f.End()
	return p
}

func readNetwork(r *direct.Reader) (n TaskNetwork) {
	f := r.Struct()
	if f.Number(1) {
		n.ID = r.Text()
	}
	if f.Number(2) {
		n.Addresses = direct.List(r, readPrefix)
	}
	if f.Number(3) {
		n.Aliases = direct.List(r, (*direct.Reader).Text)
	}
	f.End()
	return n
}

func readPrefix(r *direct.Reader) (p netip.Prefix) {
	r.Need(p.UnmarshalBinary(r.Bytes()) == nil)
	return p
}
