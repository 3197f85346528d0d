package openapitest

import (
	"slices"

	"github.com/moby/moby/api/types/container"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/exec/filetree"
	"skep/pki/backup"
	"skep/store/object"
)

func expectParam() parameter {
	return text("expect", "The value in the path of a preview. The request fails if the volume has changed since.")
}

func dataRoutes() map[string]route {
	return map[string]route{
		// Volumes
		"GET /skep/volumes": {
			summary: "List swarm volumes",
			params:  params{text("measure", "With any value, measure the volumes now. An unknown size is then -1.")},
			returns: jsonOf[[]api.Volume](),
		},
		"GET /skep/volumes/{name}": {
			summary: "Show a swarm volume",
			returns: jsonOf[api.Volume](),
		},
		"GET /skep/volume-defaults": {
			summary: "Show the default options of swarm volumes",
			returns: jsonOf[api.VolumeDefaults](),
		},
		"POST /skep/volume-defaults": {
			summary: "Change the default options of swarm volumes",
			takes:   jsonOf[api.VolumeUpdateRequest](),
			returns: jsonOf[api.VolumeDefaults](),
		},
		"GET /skep/volume-notes": {
			summary: "List the volumes without a copy or a backup for which that is not a problem",
			returns: jsonOf[[]problems.Problem](),
		},
		"POST /skep/volumes/{name}/adopt": {
			summary: "Convert a local volume to a swarm volume",
			takes:   jsonOf[api.AdoptRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/update": {
			summary: "Change a volume's options",
			takes:   jsonOf[api.VolumeUpdateRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/fill": {
			summary: "Record the progress of copying a volume's initial files",
			params:  params{expectParam()},
			takes:   jsonOf[api.FillRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/move": {
			summary: "Start moving a volume to another node",
			params:  params{expectParam()},
			takes:   jsonOf[api.MoveRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/cancel": {
			summary: "Cancel a volume's move or restore",
			params:  params{expectParam()},
			returns: jsonOf[api.Volume](),
		},
		"GET /skep/volumes/{name}/promotions": {
			summary: "Propose which copy or backup becomes a volume's data",
			params: params{
				text("node", "The volume's new home node."),
				text("data", "The ID of the copy that should replace the volume's data."),
				text("empty", "With any value, propose to start without data."),
				text("group", "With any value, plan for the volume's whole group, and consider backups."),
			},
			returns: jsonOf[api.Promotions](),
		},
		"GET /skep/volumes/{name}/preview": {
			summary: "Describe an action on a volume, and return the request that carries it out",
			params: params{
				text("verb", "backup, verify, move, cancel, restore or promote."),
				text("node", "The node to move to, to restore on, or whose data to promote."),
				text("snapshot", "The backup to verify or restore."),
				text("as", "The name of a new volume to restore into."),
				text("data", "The ID of the data directory to promote."),
				text("zone", "The time zone of the times in the text, such as Europe/Berlin. The default is UTC."),
			},
			returns: jsonOf[api.VolumePreview](),
		},
		"GET /skep/volumes/{name}/outcome": {
			summary: "Report how a volume's move, restore or promotion has ended",
			params:  params{text("node", "The ID of the node that should become its home."), text("after", "Its epoch before the operation.")},
			returns: jsonOf[api.VolumeOutcome](),
		},
		"POST /skep/volumes/{name}/promote": {
			summary: "Carry out a proposed promotion",
			params:  params{expectParam()},
			takes:   jsonOf[api.Promotions](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/data/{id}/clone": {
			summary: "Make a new volume from an earlier state, or from data that was set aside",
			takes:   jsonOf[api.CloneRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/data/{id}/discard": {
			summary: "Delete data that a node has set aside",
			returns: jsonOf[api.DataDir](),
		},
		"POST /skep/volumes/{name}/backup": {
			summary: "Start a backup of a volume",
			params:  params{expectParam()},
			takes:   optional(jsonOf[api.BackupRequest]()),
			returns: jsonOf[api.Volume](),
		},
		"GET /skep/volumes/{name}/backups": {
			summary: "List a volume's backups",
			params:  params{text("from", "The secret of a backup target to use instead of the volume's own.")},
			returns: jsonOf[[]api.VolumeBackup](),
		},
		"POST /skep/volumes/{name}/verify": {
			summary: "Start verifying a volume's backup",
			params:  params{expectParam()},
			takes:   jsonOf[api.VerifyRequest](),
			returns: jsonOf[api.Volume](),
		},
		"POST /skep/volumes/{name}/restore": {
			summary: "Start restoring a volume from a backup",
			params:  params{expectParam()},
			takes:   jsonOf[api.RestoreRequest](),
			returns: jsonOf[api.VolumeRestore](),
		},
		"GET /skep/volume-data": {
			summary: "List the data of volumes on all nodes",
			returns: jsonOf[api.DataDirs](),
		},
		"GET /skep/volume-holders": {
			summary: "List the nodes that have local volumes with the given names",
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
			params:  params{home, volume, filePath, boolean("fill", "Store a project's directory as the volume's initial files, and ignore path.")},
			takes:   tarArchive,
			returns: jsonOf[api.VolumeWritten](),
		},
		"GET /skep/volume-files/stat": {
			summary: "Describe a file in a volume",
			params:  params{home, volume, filePath},
			returns: jsonOf[container.PathStat](),
		},
		"PUT /skep/volume-files/take": {
			summary: "Fill a volume from a directory on its node",
			details: lateError,
			params:  params{home, volume, required(text("from", "The directory's absolute path."))},
			returns: jsonOf[api.VolumeWritten](),
		},
		"POST /skep/volume-files/compare": {
			summary: "Compare a volume with a project's directory",
			params:  params{home, volume},
			takes:   jsonOf[filetree.Question](),
			returns: jsonOf[filetree.State](),
		},
		"GET /skep/build/sections": {
			summary: "List the sections that the node has of a context of skep build",
			params:  params{text("name", "The name under which the caller has sent the context.")},
			returns: jsonOf[[]string](),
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
			summary: "Show the format level (the version of the stored state) of the swarm, and the level that each node supports",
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
			summary: "Start a backup of the swarm to a target",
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
			summary: "Run a restore test from a target on this node",
			params:  slices.Concat(fromTarget, restoreOptions, params{targetSecret}),
			returns: streamOf[backup.Step](jsonType),
		},
		"POST /skep/restore/images": {
			summary: "Load the images of a backup into this node",
			params:  fromTarget,
			returns: streamOf[backup.Step](jsonType),
		},
	}
}
