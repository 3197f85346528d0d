package warning

// Code names a kind of warning. Clients send codes and stacks store their digests, so a code is never changed or reused.
type Code string

// The codes about the spec of a service.
const (
	UnknownLabel         Code = "unknown-label"
	SharedMaintenance    Code = "shared-maintenance"
	UnknownNetworkOption Code = "unknown-network-option"
	WritableSubmounts    Code = "writable-submounts"
	UnknownConstraint    Code = "unknown-constraint"
	MountInMemory        Code = "mount-in-memory"
	PortsPrivate         Code = "ports-private"
	JobRetriedForever    Code = "job-retried-forever"
)

// The codes about a change of a service.
const (
	ScheduleRemoved   Code = "schedule-removed"
	JobRunsAgain      Code = "job-runs-again"
	StartsBeforeJob   Code = "starts-before-job"
	PasswordIgnored   Code = "password-ignored"
	PortsOpened       Code = "ports-opened"
	DormantLabels     Code = "dormant-labels"
	ReleasePending    Code = "release-pending"
	HealthNotEnforced Code = "health-not-enforced"
)

// The codes about data.
const (
	AnonymousVolumeHides   Code = "anonymous-volume-hides"
	AnonymousVolumeLeft    Code = "anonymous-volume-left"
	DataSharedWithReplicas Code = "data-shared-with-replicas"
	DataSplit              Code = "data-split"
	BackupsStop            Code = "backups-stop"
	CopiesReduced          Code = "copies-reduced"
	FailoverEnds           Code = "failover-ends"
	StopsFirst             Code = "stops-first"
	DataNotCopied          Code = "data-not-copied"
	FailoverPrevented      Code = "failover-prevented"
)

// The codes about images.
const (
	ImageNotPinned     Code = "image-not-pinned"
	ImageUnresolved    Code = "image-unresolved"
	BuiltImageMissing  Code = "built-image-missing"
	NewerImageNotTaken Code = "newer-image-not-taken"
	DataStoreKept      Code = "data-store-kept"
	BindNotRolledBack  Code = "bind-not-rolled-back"
	ImageOlder         Code = "image-older"
	ImageLookup        Code = "image-lookup"
	ImageMissing       Code = "image-missing"
)

// The codes about the plan of a release.
const (
	NetworkUnchanged    Code = "network-unchanged"
	InactiveServiceKept Code = "inactive-service-kept"
	WaitsForNode        Code = "waits-for-node"
	ChangesUndone       Code = "changes-undone"
	VariableDropped     Code = "variable-dropped"
	ServiceNotInFile    Code = "service-not-in-file"
	MountDropped        Code = "mount-dropped"
	JobStopped          Code = "job-stopped"
	JobFilesUnseen      Code = "job-files-unseen"
	UnfinishedRunsAgain Code = "unfinished-runs-again"
	FileNotUpdated      Code = "file-not-updated"
	FileNotStored       Code = "file-not-stored"
	VariablesNotStored  Code = "variables-not-stored"
	ClientAdvice        Code = "client-advice"
)

// The codes about a Compose file.
const (
	KeyIgnored         Code = "key-ignored"
	UnsafeKeyIgnored   Code = "unsafe-key-ignored"
	CommandCutOff      Code = "command-cut-off"
	CommandHasComment  Code = "command-has-comment"
	QuotesInEnvFile    Code = "quotes-in-env-file"
	RelativeBind       Code = "relative-bind"
	Renamed            Code = "renamed"
	AliasesIgnored     Code = "aliases-ignored"
	PortRangeCut       Code = "port-range-cut"
	PullPolicyChanged  Code = "pull-policy-changed"
	DuplicateMount     Code = "duplicate-mount"
	TimeZoneNotMounted Code = "time-zone-not-mounted"
	DotEnvNotRead      Code = "dot-env-not-read"
	SecondDocument     Code = "second-document"
	VariableUnset      Code = "variable-unset"
	ImageNotBuilt      Code = "image-not-built"
)

// The codes about the mounts and directories of a project.
const (
	MountSourceMissing  Code = "mount-source-missing"
	FolderNotMounted    Code = "folder-not-mounted"
	ContainersUnseen    Code = "containers-unseen"
	PathsUnchecked      Code = "paths-unchecked"
	VolumeOptionOff     Code = "volume-option-off"
	FilesKept           Code = "files-kept"
	FilesAwaitTask      Code = "files-await-task"
	FilesStale          Code = "files-stale"
	DataNotMounted      Code = "data-not-mounted"
	NodeFilesHidden     Code = "node-files-hidden"
	FilesSpared         Code = "files-spared"
	NoEarlierFiles      Code = "no-earlier-files"
	TaskMayHaveOldFiles Code = "task-may-have-old-files"
	LibrariesLeftOut    Code = "libraries-left-out"
	IgnoredFilesLeftOut Code = "ignored-files-left-out"
)

// The codes about a deploy from the command line.
const (
	HostAccessGained   Code = "host-access-gained"
	SettingsLost       Code = "settings-lost"
	BuildImageUntagged Code = "build-image-untagged"
	BuildOutput        Code = "build-output"
)
