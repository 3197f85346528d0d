package homes

import (
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/datapath"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// A task that keeps data on its node must be placed on that node again, or its successor starts without the data. This
// file decides which mounts tie a task to its node in this way.

// Volumes returns the data that a spec keeps on its node from one task to the next: the names of local volumes, and the
// paths of writable bind mounts. Templates are not expanded.
func Volumes(spec *swarm.TaskSpec) (names []string) {
	for _, m := range object.MountsOf(spec) {
		name := dataOf(m)
		readsDirectory := m.Type == mount.TypeBind && m.ReadOnly
		holdsData := name != "" && !readsDirectory
		if holdsData && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// WrittenOnNode returns those of the [Volumes] of a spec to which its tasks write.
func WrittenOnNode(spec *swarm.ServiceSpec) (names []string) {
	for _, m := range object.MountsOf(&spec.TaskTemplate) {
		if name := dataOf(m); name != "" && !m.ReadOnly {
			names = append(names, name)
		}
	}
	return names
}

// MountsData reports whether a spec mounts data of its node. Unlike [Volumes], it also counts read-only bind mounts.
func MountsData(spec *swarm.TaskSpec) bool {
	return slices.ContainsFunc(object.MountsOf(spec), func(m mount.Mount) bool { return dataOf(m) != "" })
}

// DataOf returns the volume or directory with data that the tasks of svc write through a mount, and that no replica has
// too. It returns "" for any other mount.
func DataOf(s *store.Snapshot, svc *object.Service, m mount.Mount) string {
	name := dataOf(m)
	for _, use := range swarmvolumes.UsesIn(s, svc, 1) {
		if use.Mount.Source != m.Source || use.Volume == nil {
			continue
		}
		// With a volume for each slot, the first says nothing about the others.
		if m.ReadOnly || !swarmvolumes.MayHaveData(use.Volume) && !bySlot(m.Source) || object.IsJob(svc.Spec.Mode) {
			return ""
		}
		return m.Source
	}
	if isOwn := Exclusive(svc, name) || svc.Spec.Mode.Global != nil; m.ReadOnly || !isOwn {
		return ""
	}
	return name
}

// CanAdopt reports whether one of the [Volumes] of a spec can become a swarm volume. A directory cannot, and neither can a
// volume with mount options or that of a global service.
func CanAdopt(spec *swarm.ServiceSpec, volume string) bool {
	return !object.IsGlobal(spec.Mode) && slices.ContainsFunc(object.MountsOf(&spec.TaskTemplate), func(m mount.Mount) bool {
		return m.Type == mount.TypeVolume && m.Source == volume && !object.HasDriverOptions(m)
	})
}

// dataOf returns the volume name or the path under which a node keeps the data of a mount. It returns "" if the data is
// not on the node, or if each task gets a new volume or path.
func dataOf(m mount.Mount) string {
	perTask := strings.Contains(m.Source, "{{") && (strings.Contains(m.Source, ".Task.ID") || strings.Contains(m.Source, ".Task.Name"))
	switch {
	case perTask:
		return ""
	case m.Type == mount.TypeVolume && local(m.VolumeOptions):
		return m.Source
	case m.Type == mount.TypeBind && datapath.Is(m.Source):
		return path.Clean(m.Source)
	}
	return ""
}

// local reports whether a volume with these options is on a disk of its node, and not in memory or on a network share.
func local(o *mount.VolumeOptions) bool {
	if o == nil || o.DriverConfig == nil {
		return true
	}
	d := o.DriverConfig
	if d.Name != "" && d.Name != "local" {
		return false
	}
	switch d.Options["type"] {
	case "tmpfs", "ramfs", "nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "lustre", "9p", "virtiofs":
		return false
	default:
		return !strings.Contains(","+d.Options["o"], ",addr=")
	}
}

// followed returns the [Volumes] of a spec of svc that tie its tasks to their nodes. It leaves out those that the label
// [labelspec.Anywhere] lists.
//
// Replicas that mount one directory usually expect it to be the same on all nodes, as with NFS. So a directory ties only
// a service with one task, unless each slot has a directory of its own.
func followed(svc *object.Service, spec *swarm.TaskSpec) []string {
	anywhere := labelspec.DataAnywhere(svc.Spec.Labels)
	return slices.DeleteFunc(Volumes(spec), func(name string) bool {
		sharedByReplicas := path.IsAbs(name) && !single(svc) && !bySlot(name)
		return sharedByReplicas || anywhere(name)
	})
}

// single reports whether a service has at most one task at a time, and may have it on any node.
func single(svc *object.Service) bool {
	if job := svc.Spec.Mode.ReplicatedJob; job != nil {
		return job.MaxConcurrent == nil || *job.MaxConcurrent <= 1
	}
	return object.HasOneTask(&svc.Spec)
}
