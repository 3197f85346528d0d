package volumeapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
	"skep/store/warning"
)

// Warnings returns the warnings about a service's volumes: that its new spec ends backups, reduces copies or prevents a
// failover, or that some of its data is not copied.
func Warnings(c *pipeline.Change) warning.List {
	d := newDraft(c.State)
	if c.Is(pipeline.Plan) {
		// The same file is about to give the stack's other services the same volume options. The plan looks at
		// failovers once it has all services.
		stack := c.Spec.Labels[volumes.StackLabel]
		return warnings(d, c.Old, *c.Spec, func(o *object.Service) bool { return stack != "" && o.Spec.Labels[volumes.StackLabel] == stack })
	}
	all := warnings(d, c.Old, *c.Spec, func(*object.Service) bool { return false })
	return append(all, d.FailoverWarnings()...).OnceFirst()
}

func newDraft(s *store.Snapshot) Draft {
	return Draft{State: s, Services: map[string]*object.Service{}, Volumes: map[string]*object.Volume{}}
}

// FailoverWarnings names the failovers that volumes with copies: 1 prevent in the draft, and do not prevent yet.
func (d Draft) FailoverWarnings() (list warning.List) {
	if len(d.Volumes) == 0 {
		return nil
	}
	before := volumes.PreventedFailovers(d.State, slices.Collect(d.State.Services.All()), nil)
	after := volumes.PreventedFailovers(d.State, d.services(), d.Volumes)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if !slices.Equal(before[name], after[name]) {
			list = append(list, warning.Warning{Code: warning.FailoverPrevented, Subject: name, Text: api.UncopiedWarning(name, after[name])})
		}
	}
	return list
}

// warnings works out how spec would change the records of its volumes, and describes the drawbacks. Other services
// may declare options for the same volumes, and count unless ignored returns true for them. It adds the changes to d.
func warnings(d Draft, old *object.Service, spec swarm.ServiceSpec, ignored func(*object.Service) bool) warning.List {
	s := d.State
	svc := &object.Service{Service: swarm.Service{Spec: spec}}
	if old != nil {
		svc.ID = old.ID
	}
	if !volumes.Concerns(s, svc) {
		return nil
	}
	others := slices.DeleteFunc(slices.Collect(s.Services.All()), func(o *object.Service) bool { return o.Spec.Name == spec.Name || ignored(o) })
	edits, _ := volumes.Declare(s, old, svc, others, nil) // the check of the service reports a refusal
	d.Services[spec.Name] = svc
	for _, e := range edits {
		d.Volumes[e.New.Name] = e.New
	}
	return slices.Concat(volumes.EndedProtection(s, edits), uncopied(svc, edits))
}

// uncopied warns if a service has a volume with standby copies, and also keeps data in a local volume or a directory.
// That data is not copied, so it would stay on a lost node when a standby takes over.
func uncopied(svc *object.Service, edits []*volumes.Edit) (list warning.List) {
	i := slices.IndexFunc(edits, func(e *volumes.Edit) bool { return volumes.OptionsOf(e.New).Copies > 1 })
	if i < 0 {
		return nil
	}
	for _, data := range homes.Volumes(&svc.Spec.TaskTemplate) {
		ofSwarm := slices.ContainsFunc(edits, func(e *volumes.Edit) bool { return e.New.Name == data })
		isTemplate := strings.Contains(data, "{{")
		isLocalData := !ofSwarm && !isTemplate
		if isLocalData && !labelspec.DataAnywhere(svc.Spec.Labels)(data) {
			list = append(list, warning.Once(warning.DataNotCopied, svc.Spec.Name+" "+data,
				"service %s also has data in %s, which is not copied with volume %s and would be lost with its node: "+
					"keep it in a volume with the driver %s", svc.Spec.Name, labelspec.DescribeData(data), edits[i].New.Name, object.VolumeDriver))
		}
	}
	return list
}
