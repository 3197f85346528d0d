package swarmapi

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/rights"
	"skep/store/labelspec"
	"skep/store/object"
)

// LabelsApply reports whether the containers get options from their labels once a service has spec. old is
// nil for a new service.
func LabelsApply(old *object.Service, spec swarm.ServiceSpec) bool {
	options := object.OptionLabels(&spec)
	return len(options) > 0 && (old == nil || old.Options || !maps.Equal(options, object.OptionLabels(&old.Spec)))
}

// devicesApply is [LabelsApply] for the CDI devices among the options. A version that knew the other
// options has stored skep.gpus unchecked, so that label stays dormant until it is changed.
func devicesApply(old *object.Service, spec swarm.ServiceSpec) bool {
	asked := object.SharedDevices(&spec.TaskTemplate)
	if len(asked) == 0 || !LabelsApply(old, spec) {
		return false
	}
	return old == nil || old.Devices || !reflect.DeepEqual(asked, object.SharedDevices(&old.Spec.TaskTemplate))
}

// hooksApply is [devicesApply] for hooks, whose labels 1.2.0 stores unchecked. They stay dormant while one is unchanged.
func hooksApply(old *object.Service, spec swarm.ServiceSpec) bool {
	labels := ContainerOf(spec).Labels
	asked := labelspec.HookLabels(labels)
	if len(asked) == 0 || !LabelsApply(old, spec) {
		return false
	}
	isUnchanged := func(label string) bool { return labels[label] == ContainerOf(old.Spec).Labels[label] }
	return old == nil || old.Hooks || !slices.ContainsFunc(asked, isUnchanged)
}

// EffectiveLabels returns a spec as rights are decided on it: without the options, unless they apply.
func EffectiveLabels(spec swarm.ServiceSpec, applies bool) swarm.ServiceSpec {
	if !applies && len(object.OptionLabels(&spec)) > 0 {
		c := *spec.TaskTemplate.ContainerSpec
		c.Labels = nil
		spec.TaskTemplate.ContainerSpec = &c
	}
	return spec
}

// checkWoken refuses a change of the options that keeps a dormant one with access to the host. An admin
// who sets another option has not asked for that one.
func checkWoken(old *object.Service, spec swarm.ServiceSpec) error {
	if old.Options {
		return nil
	}
	dormant, options := object.OptionLabels(&old.Spec), object.OptionLabels(&spec)
	for _, label := range slices.Sorted(maps.Keys(dormant)) {
		if options[label] == dormant[label] && rights.Labels(map[string]string{label: dormant[label]}) != "" {
			return fmt.Errorf("label %s was stored by an older version, which did not check it, and would now give access to the host: "+
				"remove it, and add it in a second update if you want it", label)
		}
	}
	return nil
}

// DormantLabels says which labels of a service have no effect, or returns "". rev is its revision, and may be nil.
func DormantLabels(svc *object.Service, rev *object.Revision) string {
	var labels []string
	if !svc.Options {
		labels = slices.Sorted(maps.Keys(object.OptionLabels(&svc.Spec)))
	} else if !svc.Devices && len(object.SharedDevices(&svc.Spec.TaskTemplate)) > 0 {
		labels = []string{labelspec.GPUs}
	}
	if svc.Options && !svc.Hooks {
		labels = append(labels, labelspec.HookLabels(ContainerOf(svc.Spec).Labels)...)
	}
	if bindings, err := labelspec.Bindings(svc.Spec.Labels); err != nil || rev != nil && len(rev.Bound) < len(bindings) {
		labels = append(labels, labelspec.PublishAddress)
	}
	if len(labels) == 0 {
		return ""
	}
	return "these labels were stored by an older version, and have no effect until you remove them and add them again: " + strings.Join(labels, ", ")
}
