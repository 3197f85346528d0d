package upgrade

// The unexported functions that tests call.
var (
	DropPartition = dropPartition
	ParseCmdline  = parseCmdline
	Disks         = disks
	Partition     = partition
)
