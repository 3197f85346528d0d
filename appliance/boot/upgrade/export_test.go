package upgrade

// The unexported functions that tests call.
var (
	CopyConfiguration = Installation.copyConfiguration
	DropPartition     = dropPartition
	ParseCmdline      = parseCmdline
	Disks             = disks
	Partition         = partition
)
