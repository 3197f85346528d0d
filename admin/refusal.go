package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
)

// refusal returns the message for a caller whose role is too low for the route. Users type commands and never see
// routes, so the message says what the route does, as in "only an admin may read the audit log".
func (r Route) refusal(caller Principal) string {
	who := "an admin"
	if r.Role <= Operator {
		who = "an operator or " + who
	}
	if r.Role == Viewer {
		who = "a viewer, " + who
	}
	text := fmt.Sprintf("access denied: %s is %s, and only %s may %s",
		cmp.Or(caller.Name, "the caller"), caller.Role, who, cmp.Or(r.Action(), "use "+r.Pattern))
	if r.ForOperator != nil && strings.Contains(r.Pattern, "/exec") {
		text += ". To let an operator do so in the containers of services, run: skep credentials add USER --role operator --exec"
	}
	return text
}

// Action says what the route does, in words that follow "may". It is empty if the table lacks the route.
func (r Route) Action() string {
	method, path, _ := strings.Cut(r.Pattern, " ")
	if r.Role == Viewer && (method == http.MethodGet || method == http.MethodHead) {
		return "view this node and its swarm"
	}
	// Try the whole path, and then drop one element at a time, so that the most specific entry wins.
	for table := actions(); path != ""; path = path[:max(0, strings.LastIndex(path, "/"))] {
		if action := table[path]; action != "" {
			return action
		}
	}
	return ""
}

// actions has the words for the routes at and below each path.
func actions() map[string]string {
	const (
		build  = "build images"
		exec   = "run commands in containers"
		attach = "attach to this container"
	)
	return map[string]string{
		"/auth":                    "log in to registries",
		"/build":                   build,
		"/build/prune":             "remove the build cache",
		"/commit":                  "create an image from a container",
		"/configs":                 "change configs",
		"/containers":              "create, start, stop or change containers",
		"/containers/{id}/archive": "copy files to or from containers",
		"/containers/{id}/attach":  attach,
		"/containers/{id}/exec":    exec,
		"/containers/{id}/export":  "export the files of containers",
		"/containers/{id}/resize":  attach,
		"/containers/{id}/top":     "list the processes of containers",
		"/containers/{id}/wait":    "wait for containers",
		"/exec":                    exec,
		"/grpc":                    build,
		"/images":                  "pull, push or change images",
		"/images/get":              "save images",
		"/networks":                "change networks",
		"/nodes":                   "change or remove nodes",
		"/plugins":                 "change plugins",
		"/secrets":                 "change secrets",
		"/services":                "change services",
		"/session":                 build,
		"/swarm/init":              "create a swarm",
		"/swarm/join":              "make a node join a swarm",
		"/swarm/leave":             "make a node leave its swarm",
		"/swarm/unlock":            "unlock a node",
		"/swarm/unlockkey":         "see the unlock key",
		"/swarm/update":            "change the swarm's settings, tokens and keys",
		"/volumes":                 "change volumes",

		"/skep/addresses":              "change floating IPs",
		"/skep/audit":                  "read the audit log",
		"/skep/audit/trim":             "trim the audit log",
		"/skep/backup":                 "back up the swarm",
		"/skep/backups":                "start, enable or disable backups of the swarm",
		"/skep/configs":                "change configs",
		"/skep/exec":                   "open a terminal in the dashboard",
		"/skep/format":                 "raise the format level",
		"/skep/host-directories":       "create directories on nodes",
		"/skep/host-paths":             "inspect files on nodes",
		"/skep/http":                   "configure the HTTP proxy",
		"/skep/http/renew":             "renew certificates",
		"/skep/migrate":                "migrate from Docker",
		"/skep/node-file":              "read or change node files",
		"/skep/notifiers":              "see or change notifications",
		"/skep/os":                     "manage a node's operating system",
		"/skep/preview":                "preview changes",
		"/skep/problems":               "acknowledge problems",
		"/skep/readdress":              "change a manager's address",
		"/skep/restore":                "restore a swarm",
		"/skep/revocations":            "list or revoke users",
		"/skep/secrets":                "change secrets",
		"/skep/services":               "change services",
		"/skep/stacks/{name}/copy":     "copy the data of a stack",
		"/skep/stacks":                 "deploy stacks, roll them back or run commands in them",
		"/skep/swarm/autolock":         "turn autolock on",
		"/skep/swarm/rotate":           "rotate join tokens, the unlock key or the CA",
		"/skep/swarm/tokens":           "see join tokens",
		"/skep/swarm/unlock":           "unlock a node",
		"/skep/swarm/unlock-key":       "see the unlock key",
		"/skep/users":                  "list or add users",
		"/skep/volume-defaults":        "change the default options of volumes",
		"/skep/volume-files":           "copy files to or from volumes",
		"/skep/volumes":                "change, move or back up volumes",
		"/skep/volumes/{name}/restore": "restore volumes",
		"/skep/wireguard":              "turn WireGuard on or off",
	}
}
