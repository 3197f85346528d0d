package hostapi

import (
	"net/http"
	"os"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/exec/logconfig"
	"skep/store/object"
)

func (a *ContainerAPI) containerLogs(w http.ResponseWriter, r *http.Request) error {
	q, err := httpapi.ParseLogRequest(r)
	if err != nil {
		return err
	}
	c, err := a.Containers.Inspect(r.Context(), r.PathValue("id"), false)
	if err != nil {
		return err
	}
	if h := c.HostConfig; h != nil { // now: a follower gets the status before the first line
		if l, _ := logconfig.Parse(h.LogConfig.Type, h.LogConfig.Config); l.Unreadable {
			return logconfig.ErrUnreadable
		}
	}
	host, _ := os.Hostname() // it does not fail on Linux
	tty := c.Config != nil && c.Config.Tty
	return httpapi.WriteLog(w, r, q, tty, httpapi.WithDetails(a.Containers.Logs(r.Context(), c.ID, q.Query), httpapi.LogDetails(&c, host)))
}

// logsOnItsNode serves a container's log. On another node it reads the log of the
// container's task, which can be read from any manager.
func (a *ContainerAPI) logsOnItsNode(w http.ResponseWriter, r *http.Request) error {
	read := func(w http.ResponseWriter, r *http.Request, t *object.Task) error {
		q, err := httpapi.ParseLogRequest(r)
		if err != nil {
			return err
		}
		s, err := a.Swarm.Replica()
		if err != nil {
			return err
		}
		return httpapi.WriteLog(w, r, q, swarmstate.HasTTY(s, t), httpapi.WithDetails(a.TaskLogs.TaskLogs(r.Context(), t, q.Query), ""))
	}
	return a.Locator.HereOrByTask(w, r, a.containerLogs, read)
}
