package managerrole

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/pki/backup"
	"skep/store"
	"skep/store/cron"
	"skep/store/custody"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// A backup of the swarm has its state, but not the machines and the data that the state refers to: local volumes,
// bind mounts, other nodes. A restore therefore gives the user a list of outcomes, each of which says whether
// something comes back, and what to do if it does not. This file builds that list. In a rehearsal, which is a restore
// for practice that must not affect the real swarm, the list also says what is turned off.

// survey collects the outcomes for the state in a backup.
type survey struct {
	// snap is the state as it was saved, and self the restored node as it will describe itself.
	snap      *store.Snapshot
	self      *object.Node
	rehearsal bool
	outcomes  []backup.Outcome
}

func (s *survey) add(o backup.Outcome) { s.outcomes = append(s.outcomes, o) }

// all returns the outcomes. replaced are the backup targets that the restore points at the place it has read from.
func (s *survey) all(replaced []targetSecret) []backup.Outcome {
	s.targets(replaced)
	services := slices.SortedFunc(s.snap.Services.All(), func(a, b *object.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	for _, svc := range services {
		s.mounts(svc)
		s.constraints(svc)
		if cron.Scheduled(&svc.Spec) {
			s.addOffInRehearsal("scheduled job", svc.Spec.Name, "it does not run")
		}
	}
	for n := range s.snap.Nodes.All() {
		s.node(n)
	}
	for a := range s.snap.Addresses.All() {
		s.addOffInRehearsal("floating address", a.ID, "no node holds it")
	}
	for n := range s.snap.Notifiers.All() {
		s.addOffInRehearsal("notifier", n.Name, "no notifications are sent")
	}
	for c := range s.snap.PoolContainers.All() {
		s.addOffInRehearsal("container of the pool", c.Name, "it is not started")
	}
	s.users()
	return s.outcomes
}

// users says whether the users' Docker contexts, whose certificates the swarm has signed, work on the restored node.
func (s *survey) users() {
	if volumes.SecretNamed(s.snap, custody.UsersAuthority) == nil {
		return
	}
	o := backup.Outcome{Kind: "users", Name: "contexts", Back: s.snap.Cluster().Access != nil}
	switch {
	case !o.Back:
		o.Detail = "they work only after the old admin section is added to this node's node file; the backup does not include it"
		o.Command = "skep credentials add-nodes"
	case s.rehearsal:
		o.Detail = "they are not accepted in a restore test"
	default:
		o.Detail = "users who were revoked after this backup have access again: revoke them again"
		o.Command = "skep credentials ls"
	}
	s.add(o)
}

// addOffInRehearsal adds something that comes back with the state, but that is turned off in a rehearsal, with the
// given effect.
func (s *survey) addOffInRehearsal(kind, name, effect string) {
	o := backup.Outcome{Kind: kind, Name: name, Back: true}
	if s.rehearsal {
		o.Detail = effect + " in a restore test"
	}
	s.add(o)
}

// targets adds the backup targets that the swarm writes to.
func (s *survey) targets(replaced []targetSecret) {
	for _, t := range targetSecrets(s.snap) {
		o := backup.Outcome{Kind: "backup target", Name: t.Spec.Name, Back: true}
		switch {
		case !isSaved(s.snap, t.Spec.Name):
			continue
		case s.rehearsal:
			o.Detail = "it is read-only in a restore test"
		case slices.Contains(namesOf(replaced), t.Spec.Name):
			o.Detail = "it now points to the target that you restored from, and future backups go there"
		default:
			o.Detail = "backups continue to go to " + t.target.String() + ", with the same credentials as before"
		}
		s.add(o)
	}
}

// mounts adds the mounts of a service whose data is in no backup.
func (s *survey) mounts(svc *object.Service) {
	spec := svc.Spec.TaskTemplate.ContainerSpec
	if spec == nil {
		return
	}
	where := "it is not in any backup; service " + svc.Spec.Name + " had it on " + s.nodesOf(svc)
	for _, m := range spec.Mounts {
		local := slices.Contains(homes.Volumes(&svc.Spec.TaskTemplate), m.Source)
		switch {
		case m.Type == mount.TypeBind && !strings.HasSuffix(m.Source, ".sock"):
			s.add(backup.Outcome{Kind: "bind mount", Name: m.Source, Detail: where})
		case m.Type != mount.TypeVolume || m.Source == "" || s.ofSwarm(m):
			// It is a socket, no named volume, or one of the swarm's volumes, which have backups of their own.
		case local:
			s.add(backup.Outcome{Kind: "local volume", Name: m.Source, Detail: where})
		case hasOptions(m) && m.VolumeOptions.DriverConfig.Options["type"] != "tmpfs":
			s.add(backup.Outcome{Kind: "network volume", Name: m.Source, Detail: "it is not in any backup; service " + svc.Spec.Name + " needs its server"})
		}
	}
}

func hasOptions(m mount.Mount) bool {
	return m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil
}

func (s *survey) ofSwarm(m mount.Mount) bool {
	return volumes.Named(s.snap, m.Source) != nil || hasOptions(m) && m.VolumeOptions.DriverConfig.Name == object.VolumeDriver
}

// nodesOf names the nodes on which a service has run.
func (s *survey) nodesOf(svc *object.Service) string {
	names := map[string]bool{}
	for t := range s.snap.Tasks.By(store.ByService, svc.ID) {
		if t.NodeID != "" && homes.Ran(t) {
			names[volumes.NodeName(s.snap, t.NodeID)] = true
		}
	}
	return cmp.Or(strings.Join(slices.Sorted(maps.Keys(names)), ", "), "no node yet")
}

// constraints adds the placement constraints of a service that the restored node does not meet.
func (s *survey) constraints(svc *object.Service) {
	placement := object.NewPlacement(svc.Spec.TaskTemplate.Placement)
	for _, text := range placement.Unmet(s.self) {
		var met []string
		for n := range s.snap.Nodes.All() {
			if !slices.Contains(placement.Unmet(n), text) {
				met = append(met, n.Description.Hostname)
			}
		}
		slices.Sort(met)
		s.add(backup.Outcome{Kind: "constraint", Name: text, Detail: fmt.Sprintf("service %s needs a node that meets this constraint (previously: %s)",
			svc.Spec.Name, cmp.Or(strings.Join(met, ", "), "none"))})
	}
}

// node adds a node with its labels. Only the manager that the restored node replaces comes back.
func (s *survey) node(n *object.Node) {
	labels := usersLabels(n)
	var pairs, flags []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, key+"="+labels[key])
		flags = append(flags, "--label-add "+api.ShellWord(key)+"="+api.ShellWord(labels[key]))
	}
	o := backup.Outcome{Kind: "node", Name: n.Description.Hostname}
	switch {
	case n.ID == s.self.ID:
		o.Back = true
		o.Detail = "this node replaces it"
	case n.Spec.Role == swarm.NodeRoleManager:
		o.Detail = "join another manager in its place"
	case s.rehearsal:
		o.Detail = "it would reconnect if it still ran; otherwise join another worker in its place"
	default:
		o.Detail = "it reconnects if it still runs; otherwise join another worker in its place"
	}
	if len(pairs) > 0 {
		o.Detail += "; its labels are " + strings.Join(pairs, ", ")
	}
	if len(pairs) > 0 && !o.Back {
		o.Command = "skep node update " + strings.Join(flags, " ") + " NEWNODE"
	}
	s.add(o)
}

// usersLabels returns the labels of a node without those in which Skep keeps notes about it.
func usersLabels(n *object.Node) map[string]string {
	labels := maps.Clone(n.Spec.Labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.HasPrefix(key, labelspec.Prefix) })
	return labels
}
