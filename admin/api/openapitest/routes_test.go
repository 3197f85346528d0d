package openapitest

import (
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/skepapi"
	"skep/admin/overview"
	"skep/admin/problems"
	"skep/exec/filetree"
	"skep/pki/backup"
	"skep/store/object"
)

// Details that several routes share.
const (
	onImage   = "The status is 501 unless the node runs the OS image."
	lateError = "An error after the response has begun is in its body, with status 200."
)

// Parameters that several routes share.
var (
	node         = text("node", "The name or ID of a node, to which a manager forwards the request.")
	home         = text("node", "The name or ID of a node. The default is the home of a volume of the swarm, or else this node.")
	volume       = required(text("volume", "The volume's name."))
	filePath     = text("path", "A path in the volume.")
	image        = required(text("image", "The image's name."))
	login        = header(registry.AuthHeader, "The login to the image's registry, as in Docker's API.")
	download     = text("url", "Download the file from here instead of reading the body.")
	feed         = text("feed", "A name that connects a copy with its input.")
	passphrase   = header(backup.KeyHeader, "The passphrase or the unlock key, in base64.")
	targetSecret = text("secret", "The secret that the target's file replaces. The default is the one that got the backup.")

	restoreOptions = params{
		boolean("dryRun", "Only verify the backup, and show what it has."),
		text("listenAddr", "As for swarm init."),
		text("advertiseAddr", "As for swarm init."),
		text("dataPathAddr", "As for swarm init."),
	}
	fromTarget = params{
		required(header(backup.KeyHeader, "The file that describes the target, in base64.")),
		text("snapshot", "The backup's ID. The default is the newest."),
		boolean("progress", "Report the progress of images. Without this, the summary is the only value of the response."),
	}
)

// Bodies that several routes share.
var (
	plainText  = body{contentType: "text/plain"}
	binary     = body{contentType: "application/octet-stream"}
	tarArchive = body{contentType: "application/x-tar"}
	progress   = streamOf[struct {
		jsonstream.Message
		ErrorText string `json:"error,omitempty"`
	}](jsonType)
)

// routes describes every route below /skep/. It is apart from the handlers to stay out of the binary.
func routes() map[string]route {
	return map[string]route{
		// Monitoring
		"GET /skep/health": {
			summary: "Check that the node is ready",
			details: "The status is 503 if it is not.",
			returns: plainText,
		},
		"GET /skep/problems": {
			summary: "List the problems that nobody has accepted",
			returns: jsonOf[[]problems.Problem](),
		},
		"GET /skep/problems/accepted": {
			summary: "List the accepted problems",
			returns: jsonOf[[]problems.Accepted](),
		},
		"POST /skep/problems/accepted": {
			summary: "Accept a warning",
			takes:   jsonOf[problems.AcceptRequest](),
			returns: jsonOf[problems.Accepted](),
		},
		"DELETE /skep/problems/accepted/{problem}": {
			summary: "End the acceptance of a problem",
			returns: jsonOf[problems.Accepted](),
		},
		"GET /skep/overview": {
			summary: "Follow the records that the dashboard shows",
			details: "The first event has all records by table and ID, and later ones the changes.",
			returns: streamOf[overview.Tables](eventsType),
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
			summary: "Show a service's tasks that have ended, by task ID",
			returns: jsonOf[map[string]overview.Task](),
		},
		"GET /skep/services/{id}/usage": {
			summary: "Show the counters of a service's running tasks, by task ID",
			returns: jsonOf[api.Usages](),
		},
		"POST /skep/services/{id}/rebalance": {
			summary: "Begin one move that spreads a service's tasks",
			params:  params{boolean("detach", "Let the leader make all moves.")},
			returns: jsonOf[api.Rebalancing](),
		},
		"POST /skep/configs/{id}/replace": {
			summary: "Give a config's name other data",
			details: "No service is changed.",
			takes:   jsonOf[struct{ Data []byte }](),
			returns: jsonOf[swarm.ConfigCreateResponse](),
		},
		"POST /skep/secrets/{id}/replace": {
			summary: "Give a secret's name other data",
			details: "No service is changed.",
			takes:   jsonOf[struct{ Data []byte }](),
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
		"POST /skep/stacks/{name}/deploy": {
			summary: "Begin a release from a Compose file",
			takes:   jsonOf[api.StackRequest](),
			returns: jsonOf[api.ReleaseReply](),
		},
		"GET /skep/stacks/{name}/releases": {
			summary: "List a stack's releases",
			params:  params{integer("after", "The Version of an earlier response. The request waits a while for another.")},
			returns: jsonOf[api.History](),
		},
		"POST /skep/stacks/{name}/releases": {
			summary: "Begin a release from the specs of services",
			takes:   jsonOf[api.ReleaseRequest](),
			returns: jsonOf[api.ReleaseReply](),
		},
		"POST /skep/stacks/{name}/rollback": {
			summary: "Return to an earlier release",
			takes:   jsonOf[api.RollbackRequest](),
			returns: jsonOf[api.ReleaseReply](),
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
			summary: "Show the root certificate of the swarm's own authority for sites",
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
			summary: "Begin to renew certificates",
			takes:   jsonOf[api.Renewal](),
			returns: jsonOf[[]api.Renewing](),
		},
		"POST /skep/http/dns/add": {
			summary: "Try a DNS provider, and store it",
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
			summary: "List the floating addresses",
			returns: jsonOf[[]api.Address](),
		},
		"POST /skep/addresses": {
			summary: "Add a floating address",
			takes:   jsonOf[api.NewAddress](),
			returns: jsonOf[api.Address](),
		},
		"DELETE /skep/addresses/{address}": {summary: "Remove a floating address"},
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

		// Volumes
		"GET /skep/volumes": {
			summary: "List the swarm's volumes",
			returns: jsonOf[[]api.Volume](),
		},
		"GET /skep/volumes/{name}": {
			summary: "Show a volume of the swarm",
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/adopt": {
			summary: "Make a local volume a volume of the swarm",
			takes:   jsonOf[api.AdoptRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/update": {
			summary: "Change a volume's options",
			takes:   jsonOf[api.VolumeUpdateRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/fill": {
			summary: "Record how far the copy of a volume's first files has come",
			takes:   jsonOf[api.FillRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/move": {
			summary: "Begin to move a volume to another node",
			takes:   jsonOf[api.MoveRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/cancel": {
			summary: "Cancel a volume's move or restore",
			returns: jsonOf[api.Volume](),
		},
		"GET /skep/volumes/{name}/promotions": {
			summary: "Propose which copy or backup becomes a volume's data",
			params: params{
				text("node", "The node that is to have the volume."),
				text("data", "The ID of the data that is to replace the volume's."),
				text("empty", "With any value, propose to start without data."),
				text("group", "With any value, plan for the volume's whole group, and consider backups."),
			},
			returns: jsonOf[api.Promotions](),
		},
		"POST /skep/volumes/{name}/promote": {
			summary: "Carry out a proposed promotion",
			takes:   jsonOf[api.Promotions](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/data/{id}/discard": {
			summary: "Delete data that a node has set aside",
			returns: jsonOf[api.Piece](),
		},
		"POST /skep/volumes/{name}/backup": {
			summary: "Begin a backup of a volume",
			takes:   optional(jsonOf[api.BackupRequest]()),
			returns: jsonOf[api.Volume](),
		},
		"GET /skep/volumes/{name}/backups": {
			summary: "List a volume's backups",
			params:  params{text("from", "The secret of another target than the volume's.")},
			returns: jsonOf[[]api.VolumeBackup](),
		},
		"POST /skep/volumes/{name}/verify": {
			summary: "Begin to verify a volume's backup",
			takes:   jsonOf[api.VerifyRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/restore": {
			summary: "Begin to restore a volume from a backup",
			takes:   jsonOf[api.RestoreRequest](),
			returns: jsonOf[api.VolumeRestore](),
		},
		"GET /skep/volume-data": {
			summary: "List the data of volumes on all nodes",
			returns: jsonOf[api.Pieces](),
		},
		"GET /skep/volume-holders": {
			summary: "List the nodes that have local volumes of some names",
			params:  params{list("name", "The names of the volumes.")},
			returns: jsonOf[api.VolumeHolders](),
		},

		// Files of volumes and nodes
		"GET /skep/volume-files": {
			summary: "Read files from a volume",
			details: "As with Docker's archives, the header X-Docker-Container-Path-Stat describes the path.",
			params:  params{home, volume, filePath},
			returns: tarArchive,
		},
		"PUT /skep/volume-files": {
			summary: "Write files to a volume",
			details: lateError,
			params:  params{home, volume, filePath, boolean("fill", "Store a project's folder as the volume's first files, and ignore path.")},
			takes:   tarArchive,
			returns: jsonOf[api.VolumeWritten](),
		},
		"GET /skep/volume-files/stat": {
			summary: "Describe a file in a volume",
			params:  params{home, volume, filePath},
			returns: jsonOf[container.PathStat](),
		},
		"PUT /skep/volume-files/take": {
			summary: "Fill a volume from a folder of its node",
			details: lateError,
			params:  params{home, volume, required(text("from", "The folder's absolute path."))},
			returns: jsonOf[api.VolumeWritten](),
		},
		"POST /skep/volume-files/compare": {
			summary: "Compare a volume with a project's folder",
			params:  params{home, volume},
			takes:   jsonOf[filetree.Question](),
			returns: jsonOf[filetree.State](),
		},
		"POST /skep/host-paths": {
			summary: "Check which paths a node has",
			params:  params{node},
			takes:   jsonOf[api.HostPathsRequest](),
			returns: jsonOf[api.HostPaths](),
		},
		"POST /skep/host-paths/compare": {
			summary: "Describe a node's files, to compare them with the client's",
			params:  params{node},
			takes:   jsonOf[[]filetree.File](),
			returns: jsonOf[[]filetree.File](),
		},
		"POST /skep/host-directories": {
			summary: "Create missing directories on a node",
			params:  params{node},
			takes:   jsonOf[api.HostPathsRequest](),
			returns: jsonOf[api.HostPaths](),
		},

		// The swarm and its backups
		"GET /skep/format": {
			summary: "Show the format levels of the swarm and its nodes",
			returns: jsonOf[object.FormatStatus](),
		},
		"POST /skep/format/raise": {summary: "Raise the swarm's format level to this manager's"},
		"POST /skep/readdress": {
			summary: "Tell this node its new address, or those of its managers",
			params:  params{text("advertise", "The address or interface to advertise."), list("manager", "The addresses of managers.")},
		},
		"POST /skep/backup": {
			summary: "Download an encrypted backup of the swarm's state",
			params:  params{passphrase},
			returns: binary,
		},
		"GET /skep/backups": {
			summary: "List the targets of the swarm's backups",
			returns: jsonOf[[]backup.TargetStatus](),
		},
		"GET /skep/backups/{name}": {
			summary: "List the swarm's backups in a target",
			returns: jsonOf[[]backup.Stored](),
		},
		"POST /skep/backups/{name}/enable": {
			summary: "Back up the swarm to a target on a schedule",
			takes:   jsonOf[backup.Plan](),
			returns: jsonOf[[]backup.TargetStatus](),
		},
		"POST /skep/backups/{name}/disable": {
			summary: "Stop the swarm's backups to a target",
			returns: jsonOf[[]backup.TargetStatus](),
		},
		"POST /skep/backups/{name}/now": {
			summary: "Begin a backup of the swarm to a target",
			returns: jsonOf[[]backup.TargetStatus](),
		},
		"POST /skep/restore": {
			summary: "Restore a swarm from a file",
			params:  append(params{passphrase}, restoreOptions...),
			takes:   binary,
			returns: jsonOf[backup.Summary](),
		},
		"POST /skep/restore/target": {
			summary: "Restore a swarm from a target",
			params:  slices.Concat(fromTarget, restoreOptions, params{targetSecret}),
			returns: streamOf[backup.Step](jsonType),
		},
		"POST /skep/restore/rehearsal": {
			summary: "Rehearse a restore from a target on this node",
			params:  slices.Concat(fromTarget, restoreOptions, params{targetSecret}),
			returns: streamOf[backup.Step](jsonType),
		},
		"POST /skep/restore/images": {
			summary: "Load the images of a backup into this node",
			params:  fromTarget,
			returns: streamOf[backup.Step](jsonType),
		},

		// Users
		"GET /skep/users": {
			summary: "List the users' certificates that a node knows of",
			params:  params{node},
			returns: jsonOf[[]api.UserCertificate](),
		},
		"POST /skep/users": {
			summary: "Issue a certificate and its key to a user",
			takes:   jsonOf[api.NewUser](),
			returns: jsonOf[api.IssuedCertificate](),
		},
		"POST /skep/users/access": {
			summary: "Make the managers accept the swarm's users",
			takes:   jsonOf[api.AccessRequest](),
			returns: jsonOf[api.AccessReply](),
		},
		"POST /skep/users/authority": {
			summary: "Return the certificate of the users' authority, which is created if it is missing",
			returns: jsonOf[string](),
		},
		"GET /skep/revocations": {
			summary: "Show when users were revoked",
			params:  params{node},
			returns: jsonOf[api.Revocations](),
		},
		"POST /skep/revocations": {
			summary: "Revoke a user's access",
			takes:   jsonOf[api.Revoke](),
			returns: jsonOf[api.Revoked](),
		},
		"GET /skep/audit": {
			summary: "Read a node's audit log",
			params:  params{node},
			returns: streamOf[api.AuditLine]("application/x-ndjson"),
		},

		// The node file
		"GET /skep/node-file": {
			summary: "Show a node file",
			params:  params{node, integer("revision", "A number from the history."), integer("secrets", "1 shows the secrets.")},
			returns: jsonOf[api.NodeFile](),
		},
		"POST /skep/node-file": {
			summary: "Change a node file",
			params:  params{node},
			takes:   jsonOf[api.NodeFileChange](),
			returns: jsonOf[api.NodeFilePlan](),
		},
		"POST /skep/node-file/confirm": {
			summary: "Keep the change that is on trial",
			params:  params{node, text("id", "The trial's ID.")},
		},
		"GET /skep/node-file/history": {
			summary: "List the revisions of a node file",
			params:  params{node},
			returns: jsonOf[[]api.NodeFileRevision](),
		},
		"GET /skep/node-file/trial": {
			summary: "Show the change that is on trial, and how the last trial ended",
			params:  params{node},
			returns: jsonOf[api.NodeFileTrials](),
		},

		// The machine
		"GET /skep/os/disks": {
			summary: "List a machine's disks and partitions",
			params:  params{node},
			returns: jsonOf[[]api.Disk](),
		},
		"GET /skep/os/network": {
			summary: "Show a machine's interfaces, routes and name servers",
			params:  params{node},
			returns: jsonOf[api.Network](),
		},
		"GET /skep/os/report": {
			summary: "Download a node's state and logs, as a compressed tar archive",
			params:  params{node},
			returns: body{contentType: "application/gzip"},
		},
		"GET /skep/os/status": {
			summary: "Show the installed systems",
			details: onImage,
			params:  params{node},
			returns: jsonOf[object.OS](),
		},
		"GET /skep/os/logs": {
			summary: "Read one of a machine's logs",
			details: onImage,
			params:  params{node, text("kind", "node (the default), kernel or crashes.")},
			returns: plainText,
		},
		"POST /skep/os/update": {
			summary: "Install a signed update, and restart into it",
			details: onImage + " " + lateError,
			params:  params{node, download, text("key", "A public key of minisign to trust for this update.")},
			takes:   optional(binary),
			returns: progress,
		},
		"POST /skep/os/install": {
			summary: "Write the OS image to another disk",
			details: onImage + " " + lateError,
			params: params{
				download,
				required(text("disk", "The disk to write to.")),
				text("sha256", "The checksum that the image must have."),
				boolean("force", "Overwrite a disk that is not empty."),
			},
			takes:   optional(binary),
			returns: progress,
		},
		"POST /skep/os/rollback": {
			summary: "Restart into the other installed system",
			details: onImage,
			params:  params{node},
			returns: jsonOf[object.OSSystem](),
		},
		"POST /skep/os/reboot": {
			summary: "Restart a machine",
			details: onImage,
			params:  params{node},
		},
		"POST /skep/os/poweroff": {
			summary: "Switch a machine off",
			details: onImage,
			params:  params{node},
		},
		"POST /skep/os/reset": {
			summary: "Restart this machine without any of its data",
			details: onImage,
			params:  params{boolean("force", "Reset a node that is part of a swarm.")},
		},
		"GET /skep/os/unlock": {
			summary: "Show whether this machine waits for the key of its data partition",
			returns: jsonOf[api.DataLock](),
		},
		"POST /skep/os/unlock": {
			summary: "Unlock this machine's data partition",
			takes:   jsonOf[api.DiskKey](),
		},
		"POST /skep/os/recovery-key": {
			summary: "Return the recovery key of a data partition that a TPM unlocks",
			params:  params{node},
			returns: jsonOf[api.DiskKey](),
		},
		"DELETE /skep/os/reserve": {
			summary: "Release the disk space that the OS image reserves for debugging",
			params:  params{node},
		},

		// The move from Docker Swarm
		"GET /skep/migrate/survey": {
			summary: "Show what Docker and Skep have on a machine",
			params: params{
				node,
				list("volume", "The volumes to describe."),
				text("remote", "If present, leave Docker out."),
				text("firewall", "If present, try the machine's firewall."),
			},
			returns: jsonOf[api.MigrateSurvey](),
		},
		"GET /skep/migrate/image": {
			summary: "Download an image from Docker, without its tags",
			params:  params{node, image},
			returns: tarArchive,
		},
		"POST /skep/migrate/step": {
			summary: "Take one step of a migration",
			details: lateError,
			params:  params{node},
			takes:   jsonOf[api.MigrateStep](),
			returns: jsonOf[api.MigrateResult](),
		},
		"POST /skep/migrate/copy": {
			summary: "Copy a volume from or to another machine",
			details: "The response is framed like a container's output: the copy as stdout, and then an api.MigrateResult as stderr.",
			params:  params{node, feed},
			takes:   jsonOf[api.MigrateStep](),
			returns: binary,
		},
		"POST /skep/migrate/feed": {
			summary: "Send the input of a running copy",
			params:  params{node, feed},
			takes:   binary,
		},
		"POST /skep/migrate/probe": {
			summary: "Try TCP connections from a machine or its containers",
			params:  params{node},
			takes:   jsonOf[api.MigrateProbe](),
			returns: jsonOf[api.MigrateProbed](),
		},
	}
}
