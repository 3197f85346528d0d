package labelspec

// This file has the name of every label that Skep reads or sets. docs/labels.md explains them to users.

// Prefix begins all of them.
const Prefix = "skep."

// The labels of a service.
const (
	// PublishAddress limits published ports to addresses.
	PublishAddress = "skep.publish-address"
	// IngressSource chooses how published ports treat the addresses of clients: [SourcePreserve] or [SourceSNAT].
	IngressSource = "skep.ingress.source"
	// IngressIPv6 chooses whether published ports answer on IPv6. Without it they do while the proxy is enabled.
	IngressIPv6 = "skep.ingress.ipv6"
	// HTTPPrefix begins the labels of HTTP routes, which package httpspec reads.
	HTTPPrefix = "skep.http."
	// Health says what the health check decides.
	Health = "skep.health"
	// Anywhere lists local volumes and directories to which the tasks are not tied: all nodes have
	// the same files there, or a copy for each is intended.
	Anywhere = "skep.data.anywhere"
	// Rebalance is "true" on a service that is kept balanced, and "false" on one that is never rebalanced.
	Rebalance = "skep.rebalance"

	// After lists the services that start first, and AfterStarted those of them that need not be healthy.
	After        = "skep.after"
	AfterStarted = "skep.after.started"
	// PreDeploy is a command that has to succeed before a new version starts.
	PreDeploy        = "skep.pre-deploy"
	PreDeployTimeout = "skep.pre-deploy.timeout"

	// Cron is the schedule of a job.
	Cron        = "skep.cron"
	CronZone    = "skep.cron.zone"
	CronOverlap = "skep.cron.overlap"
	CronWindow  = "skep.cron.window"

	// Compose marks the services of a file that was read by the Compose Specification. The stack's later
	// files are read that way too, because by Docker's rules its services would lose volumes.
	Compose = "skep.compose"
	// UnconfirmedImage marks a service that was pinned to an image while the registry of its tag could
	// not be asked. The value is that image, a space and the cause. It is a label so that it works at
	// every format level, and follows a rollback. On a container the value is the cause alone, which so
	// outlasts a restart of the node.
	UnconfirmedImage = "skep.unconfirmed-image"
	// SharedWith names the services with which a Compose file lets this one write to volumes: see [Partners].
	SharedWith = "skep.shared-with"
	// DNSZone has the zone that a job of a DNS provider changes.
	DNSZone = "skep.dns.zone"
	// Run has the service for which a job runs one command, and RunSize the size of its terminal: see [IsRun].
	Run     = "skep.run"
	RunSize = "skep.run.size"
)

// The options of a service on a network, given as driver-opt. They give its task an address.
const (
	FixedIPv4 = "skep.ipv4-address"
	FixedIPv6 = "skep.ipv6-address"
)

// The labels of a service's container that stand for the option of docker run with that name.
const (
	Privileged   = "skep.privileged"
	Devices      = "skep.devices"
	GPUs         = "skep.gpus"
	DeviceRules  = "skep.device-cgroup-rules"
	ShmSize      = "skep.shm-size"
	SecurityOpt  = "skep.security-opt"
	Tmpfs        = "skep.tmpfs"
	PID          = "skep.pid"
	UTS          = "skep.uts"
	IPC          = "skep.ipc"
	Cgroupns     = "skep.cgroupns"
	CgroupParent = "skep.cgroup-parent"
	GroupAdd     = "skep.group-add"
	Domainname   = "skep.domainname"
	CPUShares    = "skep.cpu-shares"
	Cpuset       = "skep.cpuset"
)

// The other labels of a container.
const (
	// Files lists the targets of the trees of files that travel with the service.
	Files = "skep.files"
	// Versions lists the version of the folder that each volume is to have, unless a task has written to it.
	Versions = "skep.folder-versions"
	// JobInputs is a sum of the project's files that a job mounts from its node, so that it runs again when they change.
	JobInputs = "skep.job-inputs"
	// GenericResources lists the named resources that the container has: kind=name,kind=name.
	GenericResources = "skep.generic-resources"
	// BuildStep is on a container that runs a step of a build.
	BuildStep = "skep.build"
)

// The labels of a node.
const (
	// Maintenance marks a node that has no tasks because it restarts. Its value is the availability
	// that the node gets back afterwards.
	Maintenance = "skep.maintenance"
	// HomePrefix begins the labels that show where the data of removed services lies: see object.Home.
	HomePrefix = "skep.home."
	// LeftBehindPrefix begins the labels with which a user gives up a slot's volumes on the node.
	LeftBehindPrefix = "skep.left-behind."
	// MissingPrefix begins the labels that a restore of the swarm sets. The rest is the name of a local
	// volume that the node had, and that the new machine lacks.
	MissingPrefix = "skep.missing."
	// Format is the engine label in which a node reports its format level. It cannot be a field,
	// because managers that predate levels have to store it, too. Each session replaces a node's
	// description, so the label disappears when the node returns to such a version.
	Format = "skep.format"
	// FailedDisk is the engine label of a node with a disk that has failed. Its value says which and how.
	FailedDisk = "skep.failed-disk"
	// FailedVolumes has the names of the volumes on such disks, with spaces between them, or [AllVolumes].
	FailedVolumes = "skep.failed-disk.volumes"
)

// AllVolumes is the value of [FailedVolumes] if the disk has the node's directory of volumes.
const AllVolumes = "*"

// The labels of a secret or config.
const (
	// Rotate refuses other data for a name if it is false.
	Rotate = "skep.rotate"
	// Former has the name that a former version had.
	Former = "skep.former-version-of"
	// FilesSum is on the last part of a tree of files. It is the same for the same files in another user's checkout.
	FilesSum = "skep.files.sum"
	// FilesAsked is "true" on that part if the Compose file has asked for read-only files.
	FilesAsked = "skep.files.asked"
	// AdminOnly marks what only an admin may use or change: see package custody.
	AdminOnly = "skep.admin-only"
	// AdminOnlyKnown marks a secret whose data somebody below admin has written, or given to a service.
	AdminOnlyKnown = "skep.admin-only.known"
)

// The labels of a volume.
const (
	// Local keeps a new volume of a stack local if it is "true".
	Local = "skep.local"
	// Folder and File mark a volume that stands for a folder or a file of a project. The value is its key.
	Folder = "skep.folder"
	File   = "skep.file"
	// Fill is on a volume of the swarm until a client has given it its first files. No task starts
	// with the volume meanwhile.
	Fill = "skep.fill"
	// From is on a volume whose first files are those of a node. The value is the node's ID, a colon and the path.
	From = "skep.from"
	// SharedByUser is "true" on a volume of a stack whose option shared a user has set. Deployments leave it alone.
	SharedByUser = "skep.shared-by-user"
	// Scratch marks the space in which a backup is tried. It has the name of the volume that it stands for.
	Scratch = "skep.scratch"
)

// Reserved is the label of a network that lists addresses which only [FixedIPv4] and [FixedIPv6] can take.
const Reserved = "skep.reserved-addresses"
