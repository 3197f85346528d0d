package proxy

import (
	"fmt"
	"html"
	"net/http"
)

const maintenancePage = `<!DOCTYPE html>
<html><meta charset="utf-8"><meta name="viewport" content="width=device-width"><meta name="color-scheme" content="light dark">
<title>Maintenance</title>
<p style="max-width:32em;margin:30vh auto;padding:1em;font:1.3em/1.5 system-ui,sans-serif;text-align:center;white-space:pre-line">%s</p>
</html>
`

func (x *exchange) meetsMaintenance(r *route) bool {
	return r.Maintenance != "" && !contains(r.MaintenanceAllow, x.log.Client)
}

// tellMaintenance answers a request to a route that a user has put into maintenance, with a page that has the user's
// message. No task gets the request, so this 503 counts neither against an update nor as a failure of the route.
func (x *exchange) tellMaintenance(r *route) {
	x.log.Cause = "the site is in maintenance"
	x.w.Header().Set("Retry-After", "60")
	x.w.Header().Set("Cache-Control", "no-store")
	x.replyAs("text/html", http.StatusServiceUnavailable, fmt.Sprintf(maintenancePage, html.EscapeString(r.Maintenance)))
}
