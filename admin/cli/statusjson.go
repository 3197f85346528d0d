package cli

import (
	"encoding/json"
	"io"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store/object"
)

// statusRecord is the output of status --format json. Fields are only added.
type statusRecord struct {
	Node, NodeID, Version string
	State                 swarm.LocalNodeState
	Manager               bool
	// Stale is set if there is no leader: Nodes and Services are then the last that is known.
	Stale    bool
	Nodes    []nodeRecord
	Services []serviceRecord
	Ports    api.Ports `json:",omitzero"`
	Notes    []string
	// Problems are those that nobody has acknowledged.
	Problems []problems.Problem
	Accepted []problems.Acknowledgement `json:",omitempty"`
}

type nodeRecord struct {
	ID, Name     string
	State        swarm.NodeState
	Availability swarm.NodeAvailability
	Role         swarm.NodeRole
	Leader       bool
}

type serviceRecord struct {
	ID, Name, Mode, Image string
	*swarm.ServiceStatus
	// UnknownTasks ran on nodes that have not been heard since UnknownSince. They are not among
	// the running ones.
	UnknownTasks uint64    `json:",omitempty"`
	UnknownSince time.Time `json:",omitzero"`
}

func (v view) printJSON(out io.Writer) error {
	s := v.info.Swarm
	r := statusRecord{
		Node: v.info.Name, NodeID: s.NodeID, Version: v.info.ServerVersion, State: s.LocalNodeState, Manager: s.ControlAvailable, Stale: v.stale(),
		Nodes: []nodeRecord{}, Services: []serviceRecord{}, Notes: append([]string{}, v.notes()...), Problems: append([]problems.Problem{}, v.problems...),
		Accepted: v.acknowledged, Ports: v.ports,
	}
	for _, n := range v.nodes {
		r.Nodes = append(r.Nodes, nodeRecord{
			ID: n.ID, Name: n.Description.Hostname, State: n.Status.State, Availability: n.Spec.Availability, Role: n.Spec.Role,
			Leader: n.ManagerStatus != nil && n.ManagerStatus.Leader,
		})
	}
	for _, service := range v.services {
		name, _, _ := strings.Cut(object.ImageOf(&service.Spec.TaskTemplate), "@")
		known, unknown, since := v.confirmed(service)
		r.Services = append(r.Services, serviceRecord{service.ID, service.Spec.Name, mode(service), name, known, unknown, since})
	}
	e := json.NewEncoder(out)
	e.SetIndent("", "    ")
	return e.Encode(r)
}
