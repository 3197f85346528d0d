package folders

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	mounttypes "github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
	"skep/store/labelspec"
	"skep/store/object"
)

// A user can turn a bind mount into a volume of the swarm, with x-skep. If the service has been writing to that
// folder on a node, the newest data is there, and not on this machine. The new volume is therefore placed on that
// node, and "takes" its first files from the folder. The node copies them once the old tasks have ended, so that no
// write is missed, and the new tasks wait until then (see fill.go). The folder itself is left as it is.

// patienceForWriters is how long the update may take to reach the services that write to a node's folder, and to stop them.
const patienceForWriters = 30 * time.Minute

// origin is the folder of a node from which a volume gets its first files.
type origin struct {
	node *node
	path string
}

// writtenBy reports whether a container has the folder, or a part of it, as a writable bind mount.
func (o *origin) writtenBy(c *swarm.ContainerSpec) bool {
	return c != nil && slices.ContainsFunc(c.Mounts, func(m mounttypes.Mount) bool { return !m.ReadOnly && o.has(m) })
}

// has reports whether m is a bind mount of the folder, or of a path within it.
func (o *origin) has(m mounttypes.Mount) bool {
	return m.Type == mounttypes.TypeBind && strings.HasPrefix(path.Clean(m.Source)+"/", o.path+"/")
}

// taker groups the methods of a plan that turn the folders of nodes into volumes.
type taker struct{ *Plan }

// findOrigin sets v.from if a volume that has no files yet replaces a folder that a service writes to on a node.
func (p taker) findOrigin(v *volume) error {
	if v.filled {
		return nil
	}
	if v.exists { // the services may have lost their bind mounts in an interrupted deployment
		return p.recallOrigin(v)
	}
	var found []origin
	for _, m := range p.mounts {
		o := origin{path: path.Clean(p.formerPath(m))}
		if m.source != v.source || !o.writtenBy(p.swarm.container(p.Name, m.service.Name)) {
			continue
		}
		for _, o.node = range p.usedNodes(m) {
			if !slices.Contains(found, o) {
				found = append(found, o)
			}
		}
	}
	// If the folder cannot be copied, the volume gets no origin. Should the service lose data by that,
	// [dataCheck.checkData] reports it.
	canCopy := len(found) == 1 && found[0].node.answered && object.FormatOf(&found[0].node.member.Description) >= versionsLevel
	if !canCopy {
		return nil
	}
	v.from = &found[0]
	v.file = v.from.node.files[v.from.path]
	// The deployment does not stop a service that is not in the file, and the copy would miss its later writes.
	for _, name := range p.strangers() {
		if v.from.writtenBy(p.swarm.services[name].TaskTemplate.ContainerSpec) {
			return fmt.Errorf("%s cannot become a volume while service %s writes to it, which the file does not have: remove that service first", p.key(v.source), name)
		}
	}
	return nil
}

// recallOrigin reads the origin from the label that an earlier deployment gave the volume.
func (p taker) recallOrigin(v *volume) error {
	id, dir, taken := strings.Cut(p.swarm.records[v.name].labels[labelspec.From], ":")
	if !taken {
		return nil
	}
	nodes := p.swarm.where(func(n *node) bool { return n.id == id && n.answered })
	if len(nodes) == 0 {
		return fmt.Errorf("volume %s waits for the files of %s on node %s, which cannot be asked: deploy as an admin while that node is up", v.name, dir, id)
	}
	v.from = &origin{nodes[0], dir}
	return nil
}

// usedNodes returns the nodes that may have a bind mount's path and run a task of its service. If there are none, it
// returns all nodes that may have the path.
func (p taker) usedNodes(m *mount) []*node {
	used := slices.DeleteFunc(slices.Clone(m.nodes), func(n *node) bool {
		return !slices.ContainsFunc(p.swarm.tasks, func(t swarm.Task) bool {
			return t.NodeID == n.id && t.ServiceID == p.swarm.ids[p.Name+"_"+m.service.Name]
		})
	})
	if len(used) == 0 {
		return m.nodes
	}
	return used
}

// strangers returns the names of the stack's services that the file does not have.
func (p *Plan) strangers() []string {
	names := maps.Clone(p.swarm.services)
	for _, s := range p.Config.Services {
		delete(names, p.Name+"_"+s.Name)
	}
	return slices.Sorted(maps.Keys(names))
}

// take has the node copy its folder into the volume, and then lets the volume's tasks start.
func (p taker) take(ctx context.Context, v *volume, out command.Streams) error {
	fmt.Fprintln(out.Out(), apiclient.Printable(fmt.Sprintf("Copying %s on %s to volume %s, once the tasks that write to it have ended", v.from.path, v.from.node.name, v.name)))
	if err := p.awaitWriters(ctx, v); err != nil {
		return err
	}
	if _, err := p.awaitHome(ctx, v); err != nil {
		return err
	}
	if err := p.step(ctx, v.name, labelspec.FillCopying); err != nil {
		return err
	}
	// Take copies nothing if the volume has data, and that needs no warning: the data is from a restore, or from a
	// complete copy whose client ended before the last step.
	if _, err := (apiclient.VolumeFiles{APIClient: p.client}).Take(ctx, v.name, v.from.path); err != nil {
		return err
	}
	for _, m := range p.mounts {
		if m.volume != v || m.source == v.source {
			continue
		}
		if err := p.createSubpath(ctx, m); err != nil {
			return err
		}
	}
	return p.step(ctx, v.name, labelspec.FillDone)
}

// awaitWriters waits until none of the volume's services writes to the node's folder, or can start a task that does.
func (p taker) awaitWriters(ctx context.Context, v *volume) error {
	tick := time.NewTicker(poll)
	defer tick.Stop()
	for deadline := time.Now().Add(patienceForWriters); ; {
		writer, err := p.writerOf(ctx, v)
		switch {
		case err != nil || writer == "":
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("service %s still writes to it after %v", writer, patienceForWriters)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// writerOf returns the name of a service that still has the volume's origin as a bind mount, in its spec or in a
// task that has not ended. It returns "" if there is none.
func (p taker) writerOf(ctx context.Context, v *volume) (string, error) {
	// The services are read before the tasks. A service that no longer has the bind mount starts no new task with
	// it, so the list of tasks cannot miss a writer.
	services, err := p.client.ServiceList(ctx, client.ServiceListOptions{Filters: p.ofStack()})
	if err != nil {
		return "", err
	}
	tasks, err := p.client.TaskList(ctx, client.TaskListOptions{Filters: p.ofStack().Add("node", v.from.node.id)})
	if err != nil {
		return "", err
	}
	for _, s := range services.Items {
		getsVolume := slices.ContainsFunc(p.mounts, func(m *mount) bool { return m.volume == v && p.Name+"_"+m.service.Name == s.Spec.Name })
		taskWrites := slices.ContainsFunc(tasks.Items, func(t swarm.Task) bool {
			return t.ServiceID == s.ID && !object.Ended(t.Status.State) && v.awaits(t.Spec.ContainerSpec)
		})
		if getsVolume && (taskWrites || v.awaits(s.Spec.TaskTemplate.ContainerSpec)) {
			return s.Spec.Name, nil
		}
	}
	return "", nil
}

// awaits reports whether the copy must wait for a container: it writes to the volume's origin, and does not have the
// volume yet.
func (v *volume) awaits(c *swarm.ContainerSpec) bool {
	return v.from.writtenBy(c) && !slices.ContainsFunc(c.Mounts, func(m mounttypes.Mount) bool { return m.Source == v.name })
}
