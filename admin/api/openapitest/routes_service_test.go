package openapitest

import (
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/skepapi"
	"skep/admin/overview"
	"skep/admin/problems"
	"skep/exec/filetree"
	"skep/store/object"
)

func serviceRoutes() map[string]route {
	return map[string]route{
		// Monitoring
		"GET /skep/health": {
			summary: "Check that the node is ready",
			details: "The status is 503 if it is not.",
			returns: plainText,
		},
		"GET /skep/problems": {
			summary: "List the problems that have not been acknowledged",
			returns: jsonOf[[]problems.Problem](),
		},
		"GET /skep/problems/accepted": {
			summary: "List the acknowledged problems",
			returns: jsonOf[[]problems.Acknowledgement](),
		},
		"POST /skep/problems/accepted": {
			summary: "Acknowledge a warning",
			takes:   jsonOf[problems.AcknowledgeRequest](),
			returns: jsonOf[problems.Acknowledgement](),
		},
		"DELETE /skep/problems/accepted/{problem}": {
			summary: "Remove the acknowledgement of a problem",
			returns: jsonOf[problems.Acknowledgement](),
		},
		"GET /skep/overview": {
			summary: "Follow the records that the dashboard shows",
			details: "The first event has all records by table and ID, and later ones the changes.",
			returns: streamOf[overview.Tables](eventsType),
		},
		"POST /skep/preview": {
			summary: "Show what a change of a service, node, secret, config or stack would do",
			details: "It changes nothing. The reply has the requests that make the change.",
			takes:   jsonOf[api.Action](),
			returns: jsonOf[api.Preview](),
		},
		"GET /skep/if-lost": {
			summary: "Simulate the loss of each node",
			returns: jsonOf[[]api.NodeLoss](),
		},
		"GET /skep/nodes/{id}/if-lost": {
			summary: "Simulate the loss of a node",
			returns: jsonOf[api.NodeLoss](),
		},
		"GET /skep/history/usage": {
			summary: "Show the resource usage of nodes, services, containers and HTTP routes in a period",
			params: params{
				text("since", "The start, as seconds since 1970 or RFC 3339, within the last 14 days. The default is an hour before the end."),
				text("until", "The end. The default is now."),
				text("node", "Only this node, by name or ID."),
				text("name", "Only this stack or service with its routes, or this container."),
				text("step", "1m, 15m or 1h. The default is the shortest that suits a chart."),
				integer("top", "The number of services, of containers and of routes. The default is 10."),
			},
			returns: jsonOf[api.UsageHistory](),
		},
		"GET /skep/history/timeline": {
			summary: "List the releases, crashes, reboots, backups, problems and other events of a period",
			params: params{
				text("since", "The start, as seconds since 1970 or RFC 3339, within the last 14 days. The default is an hour before the end."),
				text("until", "The end. The default is now."),
				text("node", "Only the events that concern this node, by name or ID."),
				text("name", "Only the events that concern this service, stack, container or volume."),
				text("kind", "Only events of these kinds, separated by commas."),
				integer("limit", "The number of events, of which the newest are kept. The default is 500, and the maximum 10000."),
			},
			returns: jsonOf[api.Timeline](),
		},
		"GET /skep/disk": {
			summary: "Show what uses the disks of the data directory",
			params:  params{node},
			returns: jsonOf[[]api.DiskUsage](),
		},
		"GET /skep/disk/deleted": {
			summary: "List what the node has deleted within a day to free disk space",
			params:  params{node},
			returns: jsonOf[[]api.Deletion](),
		},
		"GET /skep/ports": {
			summary: "List the ports that are open on public addresses",
			returns: jsonOf[api.Ports](),
		},
		"GET /skep/containers": {
			summary: "List the containers that belong to no service, on all nodes",
			returns: jsonOf[api.PlainContainers](),
		},
		"GET /skep/load": {
			summary: "Show this machine's CPU and memory usage",
			returns: jsonOf[overview.Load](),
		},
		"GET /skep/nodes/{id}/usage": {
			summary: "Show the counters of a node's running tasks, by task ID",
			returns: jsonOf[api.Usages](),
		},
		"GET /skep/notifiers": {
			summary: "List the notifiers",
			returns: jsonOf[[]api.Notifier](),
		},
		"POST /skep/notifiers": {
			summary: "Add a notifier",
			takes:   jsonOf[api.NewNotifier](),
			returns: jsonOf[api.Notifier](),
		},
		"DELETE /skep/notifiers/{name}": {summary: "Remove a notifier"},
		"POST /skep/notifiers/{name}/test": {
			summary: "Send a test message",
			returns: jsonOf[api.NotifierAnswer](),
		},

		// Services and stacks
		"GET /skep/tasks": {
			summary: "List tasks with the reasons for their states",
			params:  params{text("filters", "Filters in JSON, as for Docker's GET /tasks.")},
			returns: jsonOf[[]api.Task](),
		},
		"POST /skep/services/check": {
			summary: "Check a service's spec without creating it",
			details: "Its name and its volumes are not checked.",
			takes:   jsonOf[swarm.ServiceSpec](),
		},
		"GET /skep/services/{id}/history": {
			summary: "Show a service's tasks that have stopped, by task ID",
			returns: jsonOf[map[string]overview.Task](),
		},
		"GET /skep/services/{id}/usage": {
			summary: "Show the counters of a service's running tasks, by task ID",
			returns: jsonOf[api.Usages](),
		},
		"POST /skep/services/{id}/rebalance": {
			summary: "Move one task to rebalance a service",
			params:  params{boolean("detach", "Let the leader make all moves.")},
			returns: jsonOf[api.Rebalancing](),
		},
		"POST /skep/configs/{id}/replace": {
			summary: "Replace a config's data, keeping its name",
			details: "No service is changed.",
			takes:   jsonOf[api.ReplaceRequest](),
			returns: jsonOf[swarm.ConfigCreateResponse](),
		},
		"POST /skep/secrets/{id}/replace": {
			summary: "Replace a secret's data, keeping its name",
			details: "No service is changed.",
			takes:   jsonOf[api.ReplaceRequest](),
			returns: jsonOf[swarm.SecretCreateResponse](),
		},
		"GET /skep/exec/{id}/terminal": {
			summary: "Start an exec, and connect its terminal to a WebSocket",
			details: "Messages are binary. An error is text in the output.",
			params:  params{required(header("Upgrade", "websocket"))},
			status:  http.StatusSwitchingProtocols,
		},
		"GET /skep/image-volumes": {
			summary: "List the paths that an image declares with VOLUME",
			params:  params{image, login},
			returns: jsonOf[[]string](),
		},
		"GET /skep/trust": {
			summary: "Check whether a node trusts an image",
			params:  params{node, image, login},
			returns: jsonOf[skepapi.TrustDecision](),
		},
		"POST /skep/stacks/{name}/plan": {
			summary: "Show what a Compose file would change",
			takes:   jsonOf[api.StackRequest](),
			returns: jsonOf[api.StackPlan](),
		},
		"POST /skep/stacks/{name}/copy": {
			summary: "Create the volumes of a new stack with the data of another",
			takes:   jsonOf[api.StackRequest](),
			returns: jsonOf[api.StackCopy](),
		},
		"POST /skep/stacks/{name}/deploy": {
			summary: "Start a release from a Compose file",
			takes:   jsonOf[api.StackRequest](),
			returns: jsonOf[api.ReleaseReply](),
		},
		"GET /skep/stacks/{name}/releases": {
			summary: "List a stack's releases",
			params:  params{integer("after", "The Version of an earlier response. The request waits a while for another."), boolean("images", "Look for the images of each release, and set Lost.")},
			returns: jsonOf[api.History](),
		},
		"POST /skep/stacks/{name}/releases": {
			summary: "Start a release from the specs of services",
			takes:   jsonOf[api.ReleaseRequest](),
			returns: jsonOf[api.ReleaseReply](),
		},
		"POST /skep/stacks/{name}/rollback": {
			summary: "Return to an earlier release",
			takes:   jsonOf[api.RollbackRequest](),
			returns: jsonOf[api.ReleaseReply](),
		},
		"POST /skep/stacks/{name}/compare": {
			summary: "Compare a checkout with a directory that the stack mounts",
			takes:   jsonOf[api.FolderComparison](),
			returns: jsonOf[filetree.State](),
		},
		"GET /skep/stacks/{name}/decisions": {
			summary: "Show what the deploys of a stack have decided",
			returns: jsonOf[object.Decisions](),
		},
		"GET /skep/stacks/{name}/file": {
			summary: "Show the file that a stack was last deployed from",
			returns: jsonOf[api.StackFile](),
		},
		"POST /skep/stacks/{name}/file": {
			summary: "Store the file of a stack that was deployed without a release",
			takes:   jsonOf[api.StackFile](),
			returns: jsonOf[api.StackFile](),
		},
		"POST /skep/stacks/{name}/services/{service}/run": {
			summary: "Run a command in a new container of a service",
			details: "The connection then carries frames in both directions, as RunStream in admin/api/run.go defines them.",
			params:  params{required(header("Connection", "Upgrade")), required(header("Upgrade", "tcp"))},
			takes:   jsonOf[api.RunRequest](),
			status:  http.StatusSwitchingProtocols,
		},

		// Sites and networks
		"GET /skep/http": {
			summary: "Show the HTTP proxy's settings, routes and certificates",
			returns: jsonOf[api.HTTPStatus](),
		},
		"GET /skep/http/ca": {
			summary: "Show the root certificate of the swarm's internal CA for sites",
			returns: jsonOf[api.HTTPRoot](),
		},
		"POST /skep/http/enable": {
			summary: "Enable the HTTP proxy, or change its settings",
			takes:   jsonOf[api.HTTPChange](),
			returns: jsonOf[api.HTTPStatus](),
		},
		"POST /skep/http/disable": {
			summary: "Disable the HTTP proxy",
			returns: jsonOf[struct{}](),
		},
		"POST /skep/http/renew": {
			summary: "Start renewing certificates",
			takes:   jsonOf[api.Renewal](),
			returns: jsonOf[[]api.Renewing](),
		},
		"POST /skep/http/dns/add": {
			summary: "Test a DNS provider, and store it",
			takes:   jsonOf[api.NewDNSProvider](),
			returns: jsonOf[api.DNSProvider](),
		},
		"POST /skep/http/dns/remove": {
			summary: "Remove the DNS provider of a zone",
			takes:   jsonOf[api.DNSProvider](),
			returns: jsonOf[struct{}](),
		},
		"GET /skep/http/traffic": {
			summary: "Show the counters of a node's proxy",
			params:  params{node},
			returns: jsonOf[api.HTTPTraffic](),
		},
		"GET /skep/http/requests": {
			summary: "List requests that a node's proxy has served",
			params: params{
				node,
				integer("after", "Without tail: only requests after this sequence number."),
				integer("tail", "Return up to this many of the newest requests from the access log."),
				text("service", "With tail: only requests to this service."),
				text("status", "With tail: only these codes or classes, such as 404,5xx."),
				text("slow", "With tail: only requests that took this long, such as 500ms."),
				text("since", "With tail: the earliest time, in RFC 3339."),
				text("until", "With tail: the latest time, in RFC 3339."),
			},
			returns: jsonOf[[]api.HTTPRequest](),
		},
		"GET /skep/addresses": {
			summary: "List the floating IPs",
			returns: jsonOf[[]api.Address](),
		},
		"POST /skep/addresses": {
			summary: "Add a floating IP",
			takes:   jsonOf[api.NewAddress](),
			returns: jsonOf[api.Address](),
		},
		"DELETE /skep/addresses/{address}": {summary: "Remove a floating IP"},
		"GET /skep/networks": {
			summary: "Show the state of this node's part of the swarm's networks",
			returns: jsonOf[object.NetworkHealth](),
		},
		"GET /skep/networks/{id}/check": {
			summary: "Check a network on every node that has it",
			details: "A worker reports only for itself.",
			returns: jsonOf[object.NetworkCheck](),
		},
		"POST /skep/wireguard": {
			summary: "Turn WireGuard between the nodes on or off",
			takes:   jsonOf[api.WireGuardRequest](),
		},
	}
}
