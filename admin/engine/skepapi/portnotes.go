package skepapi

import (
	"cmp"
	"fmt"

	"skep/store"
	"skep/store/labelspec"
)

// openDataStores describes the services whose ports would be private if an earlier version had not published them.
func openDataStores(s *store.Snapshot) (notes []string) {
	for svc := range s.Services.All() {
		open := svc.Private.Missing(&svc.Spec)
		if len(open) == 0 || svc.PendingDelete {
			continue
		}
		notes = append(notes, fmt.Sprintf("service %s %s. To admit only private addresses and the nodes, run: skep service update --label-add %s=%s %[1]s",
			svc.Spec.Name, open.ExplainOpen(), labelspec.PublicPorts, cmp.Or(svc.Spec.Labels[labelspec.PublicPorts], labelspec.NoPublicPorts)))
	}
	return notes
}
