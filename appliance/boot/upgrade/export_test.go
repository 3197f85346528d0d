package upgrade

// The unexported functions that tests call.
var (
	CopyNodeFile  = copyNodeFile
	DropPartition = dropPartition
	ParseCmdline  = parseCmdline
	Disks         = disks
	Partition     = partition
)
