package labelspec

// This file has the name of every label that Skep reads or sets. The tables in docs/labels.md are
// generated from its comments by make reference.
//
// The first paragraph of a label's comment is its description for users. Later paragraphs are for
// developers, except for lines that begin with one of these fields. A field in the comment of a
// block applies to all of its labels.
//
//	On:     the kind of object that has the label
//	Set by: what sets it, unless the user does
//	Admin:  whether an option of a container needs the admin role
//	See:    the page of the manual that explains it

// Prefix begins all of them.
const Prefix = "skep."

// The labels that users give a service.
//
// On: a service
const (
	// PublishAddress publishes ports only on specific IP addresses of the nodes.
	// See: docs/networks.md#publish-a-port-at-one-address
	PublishAddress = "skep.publish-address"
	// PublicPorts lists the container's ports that anyone may reach although they are those of a data store, or is `none`.
	// On: a service, or a container of `docker run`
	// See: docs/firewall.md#ports-of-data-stores
	PublicPorts = "skep.public-ports"
	// IngressSource sets whether tasks see the IP addresses of the clients of published ports.
	// See: docs/networks.md#published-ports
	//
	// The value is [SourcePreserve] or [SourceSNAT].
	IngressSource = "skep.ingress.source"
	// IngressIPv6 sets whether published ports accept IPv6 connections. By default they do while the proxy is enabled,
	// and on nodes without IPv4.
	// See: docs/networks.md#published-ports-on-ipv6
	IngressIPv6 = "skep.ingress.ipv6"
	// HTTPPrefix defines routes of the HTTP proxy, as `skep.http.KEY` or `skep.http.NAME.KEY`.
	// See: docs/http.md#give-a-service-a-route
	//
	// Package httpspec reads them.
	HTTPPrefix = "skep.http."
	// Expose lists the TCP ports from `expose` in a Compose file. An update waits for a new task to listen on them.
	//
	// Managers refuse the labels below [Prefix] that they do not know, and older ones have to store this one.
	Expose = "io.skep.expose"
	// Health sets whether an unhealthy container is stopped or only reported.
	// See: docs/services.md#health-that-is-only-reported
	Health = "skep.health"
	// Anywhere lists the volumes and paths that Skep should not protect: tasks may start without them, and several may
	// write to them.
	// See: docs/local-volumes.md#data-that-needs-no-protection
	Anywhere = "skep.data.anywhere"
	// Shared lists the volumes and directories to which several tasks may write at a time.
	// See: docs/local-volumes.md#changes-that-skep-refuses
	Shared = "skep.data.shared"
	// Rebalance is `true` to move tasks automatically so that they are spread evenly, or `false` to never rebalance them.
	// See: docs/placement.md#rebalance
	Rebalance = "skep.rebalance"
)

// The order in which services start.
//
// On: a service
// See: docs/start-order.md
const (
	// After lists the services that must start before this one.
	After = "skep.after"
	// AfterStarted lists the services in `skep.after` that only have to be running, not healthy.
	AfterStarted = "skep.after.started"
	// PreDeploy is a command that has to succeed before a new version starts.
	PreDeploy = "skep.pre-deploy"
	// PreDeployTimeout limits how long the pre-deploy command may run.
	PreDeployTimeout = "skep.pre-deploy.timeout"
)

// The schedule of a job.
//
// On: a service
// See: docs/jobs.md#jobs-on-a-schedule
const (
	// Cron is the schedule of a job, in cron syntax.
	Cron = "skep.cron"
	// CronZone is the time zone of the schedule.
	CronZone = "skep.cron.zone"
	// CronOverlap sets what happens if a run is due while the previous one is still running: `skip` or `replace`.
	CronOverlap = "skep.cron.overlap"
	// CronWindow limits how late a run may start.
	CronWindow = "skep.cron.window"
)

// The marks of a service.
//
// On: a service
// Set by: `skep stack deploy`
const (
	// Compose marks the services of a stack whose file is interpreted according to the Compose Specification.
	// See: docs/compose.md#swarm-stack-files
	//
	// The stack's later files are read that way too, because by Docker's rules its services would lose volumes.
	Compose = "skep.compose"
	// SharedWith lists the services that may write to the same volumes as this one, according to the Compose file.
	// See: docs/folders.md#who-shares-a-volume
	//
	// [Partners] reads it.
	SharedWith = "skep.shared-with"
	// UnconfirmedImage marks an image that may be outdated, because its tag could not be looked up in the registry.
	// On: a service or container
	// Set by: Skep
	// See: docs/image-tags.md
	//
	// On a service the value is that image, a space and the cause. It is a label so that it works at
	// every format level, and follows a rollback. On a container the value is the cause alone, which so
	// outlasts a restart of the node.
	UnconfirmedImage = "skep.unconfirmed-image"
)

// The labels of the jobs that Skep creates.
//
// On: a job
// Set by: Skep
const (
	// DNSZone is the DNS zone in which the job sets records to obtain a certificate.
	// See: docs/certificates.md
	DNSZone = "skep.dns.zone"
	// Run is the service for which the job runs a one-off command.
	// See: docs/services.md#run-one-command
	//
	// [IsRun] recognizes such a job.
	Run = "skep.run"
	// RunSize is the terminal size of the one-off command.
	// See: docs/services.md#run-one-command
	RunSize = "skep.run.size"
	// RunStack is the stack of the one-off command.
	// See: docs/services.md#run-one-command
	RunStack = "skep.run.stack"
	// RunTrial marks a task of a service's old version, which the leader tries before a rollback. It has the service's routes.
	// See: docs/deploy.md#after-the-deploy
	RunTrial = "skep.run.trial"
)

// The options of a service on a network.
//
// On: a service's network, as `driver-opt`
// See: docs/networks.md#fixed-addresses
const (
	// FixedIPv4 is the task's fixed IPv4 address.
	FixedIPv4 = "skep.ipv4-address"
	// FixedIPv6 is the task's fixed IPv6 address.
	FixedIPv6 = "skep.ipv6-address"
)

// The labels of a service's container that stand for the option of docker run with that name.
//
// On: a container
const (
	// Privileged is `true` or `false`.
	// Admin: if `true`
	Privileged = "skep.privileged"
	// Devices is a list of `HOST[:CONTAINER[:MODE]]` or of CDI names.
	// Admin: yes
	Devices = "skep.devices"
	// GPUs is `all`, a count or `device=ID,ID`, or a JSON array of such requests.
	// Admin: yes
	// See: docs/gpus.md
	GPUs = "skep.gpus"
	// DeviceRules is a list of rules, such as `c 188:* rwm`.
	// Admin: yes
	DeviceRules = "skep.device-cgroup-rules"
	// ShmSize is a size such as `64m`, or bytes.
	// Admin: no
	ShmSize = "skep.shm-size"
	// SecurityOpt is a list of options. A seccomp profile is given as text, in a JSON array.
	// Admin: except for `no-new-privileges`
	SecurityOpt = "skep.security-opt"
	// Tmpfs is a list of `PATH[:OPTIONS]`.
	// Admin: no
	Tmpfs = "skep.tmpfs"
	// PID is `host`.
	// Admin: yes
	PID = "skep.pid"
	// UTS is `host`.
	// Admin: yes
	UTS = "skep.uts"
	// IPC is `host`, `private`, `shareable` or `none`.
	// Admin: if `host`
	IPC = "skep.ipc"
	// Cgroupns is `host` or `private`.
	// Admin: if `host`
	Cgroupns = "skep.cgroupns"
	// CgroupParent is the path of a cgroup.
	// Admin: yes
	CgroupParent = "skep.cgroup-parent"
	// GroupAdd is a list of groups.
	// Admin: no
	GroupAdd = "skep.group-add"
	// Domainname is a domain name.
	// Admin: no
	Domainname = "skep.domainname"
	// CPUShares is a weight from 2 to 262144.
	// Admin: no
	CPUShares = "skep.cpu-shares"
	// Cpuset is a set of CPUs, such as `0-2,4`.
	// Admin: no
	Cpuset = "skep.cpuset"
	// PostStart is a JSON array of commands that run in the container after it has started.
	// Admin: if one is privileged
	// See: docs/compose.md#hooks
	PostStart = "skep.post-start"
	// PreStop is a JSON array of commands that run in the container before it is stopped.
	// Admin: if one is privileged
	// See: docs/compose.md#hooks
	PreStop = "skep.pre-stop"
)

// The other labels of a container.
//
// On: a container
const (
	// Files lists the paths in the container at which uploaded project files are mounted.
	// Set by: `skep stack deploy`
	// See: docs/folders.md#files-that-services-read
	//
	// They are the targets of the trees of files that are uploaded with the service.
	Files = "skep.files"
	// Versions lists the version of the project directory to deploy to each volume. It is not applied if a task has
	// changed the same files.
	// Set by: `skep stack deploy`
	// See: docs/folders.md#directories-that-services-write
	Versions = "skep.folder-versions"
	// JobInputs is a checksum of the project files that a job bind-mounts from its node. The job runs again when they
	// change. On other services, it changes when a deploy finds new code in a bind mount, or updates a copy of one.
	// Set by: `skep stack deploy`
	JobInputs = "skep.job-inputs"
	// GenericResources lists the named resources that a task has received, as `kind=name,kind=name`.
	// Set by: Skep
	// See: docs/placement.md#generic-resources-and-devices
	GenericResources = "skep.generic-resources"
	// HandsOn tells a node to give a task the anonymous volumes of the previous one, except at the paths that it lists.
	// On: the copy of a service that a node gets
	// Set by: Skep
	HandsOn = "skep.hands-on-volumes"
	// BuildStep marks a container that runs a step of a build.
	// Set by: Skep
	BuildStep = "skep.build"
)

// The labels of a node.
//
// On: a node
const (
	// Maintenance marks a node that is drained for a restart. Tasks whose data is on the node wait for it to return.
	// See: docs/maintenance.md#reboot-a-node
	//
	// Its value is the availability that the node gets back afterwards.
	Maintenance = "skep.maintenance"
	// HomePrefix records that the node has the local volumes of a removed service, as `skep.home.SERVICE.SLOT`.
	// Set by: Skep
	// See: docs/local-volumes.md#after-you-remove-a-service
	//
	// The details are at object.Home.
	HomePrefix = "skep.home."
	// LeftBehindPrefix tells Skep that the local volumes that a task left on the node are no longer needed, as
	// `skep.left-behind.SERVICE.SLOT`. It deletes no data.
	// See: docs/local-volumes.md#after-a-task-has-moved
	LeftBehindPrefix = "skep.left-behind."
	// MissingPrefix names a local volume that the node used to have, and that is missing after a restore of the swarm.
	// Set by: Skep
	// See: docs/local-volumes.md#after-a-restore-of-the-swarm
	MissingPrefix = "skep.missing."
)

// The engine labels of a node.
//
// On: a node's engine
// Set by: Skep
const (
	// Format is the node's format level.
	//
	// It is a label because managers of 1.2.0 expect it there. Each session replaces a node's description, so the label
	// follows a downgrade.
	Format = "skep.format"
	// FailedDisk says which disk has failed, and how.
	// See: docs/recover.md#failed-disk
	FailedDisk = "skep.failed-disk"
	// FailedVolumes lists the volumes on failed disks, separated by spaces, or is `*` for all volumes.
	// See: docs/recover.md#failed-disk
	FailedVolumes = "skep.failed-disk.volumes"
	// LowDisk is `true` while the node is low on disk space for new images.
	// See: docs/disk-space.md#placement
	LowDisk = "skep.low-disk"
	// Unreached lists the IDs of the nodes whose tasks this node cannot reach, separated by spaces.
	// See: docs/placement.md#nodes-that-others-cannot-reach
	Unreached = "skep.unreached"
	// MachineKey is the public key by which clients recognise the machine.
	// See: docs/access.md#how-a-context-recognises-its-swarm
	MachineKey = "skep.machine-key"
	// UnlockKeys identifies the unlock keys that the node accepts, without revealing them, or is `none`.
	// See: docs/curl.md#rotate-the-unlock-key
	UnlockKeys = "skep.unlock-keys"
	// IPv6Only is `true` while the node's machine reaches other networks only by IPv6.
	// See: docs/networks.md#machines-with-only-ipv6
	IPv6Only = "skep.ipv6-only"
)

// AllVolumes is the value of [FailedVolumes] if the disk has the node's directory of volumes.
const AllVolumes = "*"

// The labels of a secret or config.
//
// On: a secret or config
const (
	// Rotate is `false` to reject any change to the data of the secret or config.
	// See: docs/secrets.md
	Rotate = "skep.rotate"
	// Former marks a previous version of a secret or config. The value is its original name.
	// Set by: Skep
	// See: docs/secrets.md#rotate-a-secret-or-change-a-config
	Former = "skep.former-version-of"
	// FilesSum is a checksum of the project files that the secret holds.
	// On: a secret
	// Set by: `skep stack deploy`
	//
	// It is on the last part of a tree of files. It is the same for the same files in another user's checkout.
	FilesSum = "skep.files.sum"
	// FilesAsked is `true` if the Compose file has made those files read-only.
	// On: a secret
	// Set by: `skep stack deploy`
	//
	// It is on the same part as [FilesSum].
	FilesAsked = "skep.files.asked"
	// FilesSize is the compressed size of those files in bytes, if they take several secrets.
	// On: a secret
	// Set by: `skep stack deploy`
	//
	// It is on the last part.
	FilesSize = "skep.files.size"
	// AdminOnly marks a secret or config that only an admin may use or change.
	// Set by: Skep
	// See: docs/security.md
	//
	// Package custody has the rules.
	AdminOnly = "skep.admin-only"
	// AdminOnlyKnown marks data that an operator may know, because a user without the admin role wrote
	// it or added it to a service.
	// Set by: Skep
	// See: docs/security.md
	AdminOnlyKnown = "skep.admin-only.known"
)

// The labels of a volume.
//
// On: a volume
const (
	// Local is `true` to create a local volume instead of a swarm volume.
	// On: a volume of a stack or of a mount
	// See: docs/local-volumes.md
	Local = "skep.local"
	// Anonymous marks a volume that keeps an anonymous volume of a service, as `SERVICE:PATH`.
	// Set by: Skep
	// See: docs/swarm-volumes.md#anonymous-volumes
	Anonymous = "skep.anonymous"
	// Folder marks a volume that replaces a bind-mounted directory of a project.
	// Set by: `skep stack deploy`
	// See: docs/folders.md#directories-that-services-write
	//
	// The value is its key.
	Folder = "skep.folder"
	// File marks a volume that replaces a bind-mounted file of a project.
	// Set by: `skep stack deploy`
	// See: docs/folders.md#directories-that-services-write
	//
	// The value is its key.
	File = "skep.file"
	// Fill marks a volume whose initial files have not been copied yet. Tasks that mount it wait until they are.
	// Set by: `skep stack deploy`
	Fill = "skep.fill"
	// From marks a volume whose initial files were copied from a node. The value is the node's ID, a colon and the path.
	// Set by: `skep stack deploy`
	From = "skep.from"
	// SharedByUser is `true` if a user has set the volume's option `shared`. Deployments then do not change that option.
	// Set by: `skep volume update`
	SharedByUser = "skep.shared-by-user"
	// SharedByServices is `true` if Skep has set the volume's option `shared` for the services that mount it. Other
	// services then may not write to it.
	// Set by: Skep
	SharedByServices = "skep.shared-by-services"
	// LastImage is the image of a removed service that wrote to the volume. A data store gets it again.
	// Set by: Skep
	// See: docs/rules.md#12-a-deploy-takes-the-newest-image-of-each-tag
	LastImage = "skep.last-image"
	// Scratch marks a temporary volume in which a backup is verified. The value is the name of the backed-up volume.
	// Set by: Skep
	// See: docs/backups.md
	Scratch = "skep.scratch"
)

// The labels of a network.
//
// On: a network
const (
	// Reserved lists addresses that are assigned only on request, with `skep.ipv4-address` or `skep.ipv6-address`.
	// See: docs/networks.md#fixed-addresses
	Reserved = "skep.reserved-addresses"
)
