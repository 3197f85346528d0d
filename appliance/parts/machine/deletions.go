package machine

import (
	"net/http"
	"time"

	"skep/admin"
	"skep/admin/api"
	"skep/appliance/status"
)

// DeletionsRoute lists what the node has deleted. Unlike the survey, it reads no files, so status can always ask.
func (m *Machine) DeletionsRoute() api.Route {
	return api.Route{Pattern: "GET " + api.DeletionsPath, Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
		all := []api.Deletion{}
		for _, disk := range status.WithDeletions(m.Disks.List(), m.Room, time.Now()) {
			for _, d := range disk.Deleted {
				all = append(all, d.Deletion)
			}
		}
		return api.Reply(w, all)
	}}
}
