package engine

import (
	"net/http"
	"os"

	"skep/exec/logconfig"
)

func (a *API) containerLogs(w http.ResponseWriter, r *http.Request) error {
	q, err := parseLogRequest(r)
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
	return writeLog(w, r, q, tty, withDetails(a.Containers.Logs(r.Context(), c.ID, q.Query), logDetails(&c, host)))
}
