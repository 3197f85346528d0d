package swarmapi

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// grantOptions makes the labels of a service's container apply, unless they stay dormant. Values and
// rights have been checked. old is nil for a new service.
func grantOptions(tx *store.Tx, old, o *object.Service) {
	if LabelsApply(old, o.Spec) {
		store.GrantOptions(tx, o)
	}
	if devicesApply(old, o.Spec) {
		store.GrantDevices(tx, o)
	}
}

// dormantWarnings warns of the labels that have no effect after an update.
func dormantWarnings(old *object.Service, spec swarm.ServiceSpec) []string {
	next := drafted(old, spec)
	next.Options = LabelsApply(old, spec)
	next.Devices = devicesApply(old, spec)
	if text := DormantLabels(next, nil); text != "" {
		return []string{text}
	}
	return nil
}
