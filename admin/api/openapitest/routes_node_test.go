package openapitest

import (
	"skep/admin/api"
	"skep/store/object"
)

func nodeRoutes() map[string]route {
	return map[string]route{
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
			summary: "Return the certificate of the users' CA, which is created if it is missing",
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
		"POST /skep/audit/trim": {
			summary: "Delete the oldest records of a node's audit log",
			params:  params{node},
			takes:   jsonOf[api.AuditTrim](),
			returns: jsonOf[api.AuditTrimmed](),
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
			details: "The change is on trial: the node reverts to its previous file unless `POST /skep/node-file/confirm` follows in time.",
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
			params:  params{node, download, text("key", "A public key of minisign to trust for this update."), boolean("force", "Restart even if the node would not come back with its swarm and its data.")},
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
			params:  params{node, boolean("force", "Restart even if the node would not come back with its swarm and its data.")},
			returns: jsonOf[object.OSSystem](),
		},
		"POST /skep/os/reboot": {
			summary: "Restart a machine",
			details: onImage,
			params:  params{node, boolean("force", "Restart even if the node would not come back with its swarm and its data.")},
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
		"POST /skep/os/disks/forget": {
			summary: "Stop waiting for a disk that is gone",
			params:  params{node, required(text("mount", "The directory on which it was mounted."))},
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
				text("firewall", "If present, test the machine's firewall."),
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
			summary: "Test TCP connections from a machine or its containers",
			params:  params{node},
			takes:   jsonOf[api.MigrateProbe](),
			returns: jsonOf[api.MigrateProbed](),
		},
	}
}
