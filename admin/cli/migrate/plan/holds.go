// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// A task that writes to a directory of its machine, or publishes a port only there, depends on that
// machine. The other swarm's scheduler does not know that, and could start it anywhere. This file finds
// such services, and makes the constraints that hold them on their machines.

// hostPath returns the path or disk of the machine that a mount leads to, or "".
func hostPath(m mount.Mount) string {
	if m.Type == mount.TypeBind {
		return path.Clean(m.Source)
	}
	if device := optionsOf(m)["device"]; strings.HasPrefix(device, "/") && !strings.HasPrefix(device, "//") { // "//host/share" is on the network
		return path.Clean(device)
	}
	return ""
}

// optionsOf returns the options that a mount gives to the driver of its volume.
func optionsOf(m mount.Mount) map[string]string {
	if o := m.VolumeOptions; m.Type == mount.TypeVolume && o != nil && o.DriverConfig != nil {
		return o.DriverConfig.Options
	}
	return nil
}

func below(file, dir string) bool { return strings.HasPrefix(file+"/", dir+"/") }

// owns reports whether a mount leads into Docker's data directory.
func (d Docker) owns(m mount.Mount) bool { return d.Root != "" && below(hostPath(m), d.Root) }

// writesToMachine reports whether a mount may write data to a path of the machine, which the move does not copy.
// System paths such as /dev hold no data.
func writesToMachine(m mount.Mount) bool {
	ofSystem := func(dir string) bool { return m.Type == mount.TypeBind && below(hostPath(m), dir) }
	systemPaths := strings.Fields("/dev /proc /sys /run /var/run /etc/localtime /etc/timezone")
	writablePath := !m.ReadOnly && hostPath(m) != ""
	return writablePath && !slices.ContainsFunc(systemPaths, ofSystem)
}

// tie returns the reason why the tasks of a service depend on their machines, or "" if they do not. The text is a
// part of a sentence, which continues with the machines.
func (s Service) tie() string {
	c := s.Spec.TaskTemplate.ContainerSpec
	e := s.Spec.EndpointSpec
	ofMachine := func(p swarm.PortConfig) bool {
		return p.PublishMode == swarm.PortConfigPublishModeHost && p.PublishedPort != 0
	}
	switch {
	case c == nil || s.Spec.Mode.Replicated == nil:
		// Only the tasks of a replicated service can end up on another machine.
	case slices.ContainsFunc(c.Mounts, writesToMachine):
		return "writes to a host path on"
	case e != nil && slices.ContainsFunc(e.Ports, ofMachine):
		return "publishes a port only on"
	}
	return ""
}

// holds returns the constraints that keep a service on its present machines, if it depends on them. It returns none
// if the service's own constraints already allow no others.
func (s Service) holds(d Docker) (constraints []string) {
	present := distinct(s.Nodes, nil)
	if len(present) == 0 || s.tie() == "" {
		return nil
	}
	// Constraints have no "or", so the only way to allow several machines is to exclude all others.
	for _, node := range d.allowed(s.Spec) {
		if !slices.Contains(present, node) {
			constraints = append(constraints, "node.id!="+node)
		}
	}
	if len(present) == 1 && len(constraints) > 0 {
		return []string{"node.id==" + present[0]}
	}
	return constraints
}

// allowed returns the IDs of the nodes that meet the constraints of a service. It ignores the platforms: they change
// with the image, so they do not keep a service with its data.
func (d Docker) allowed(spec swarm.ServiceSpec) (nodes []string) {
	placement := object.NewPlacement(spec.TaskTemplate.Placement)
	for _, n := range d.Nodes {
		if len(placement.Unmet(&object.Node{Node: n})) == 0 {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}
