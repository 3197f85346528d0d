package api

// DiskUsagePath is the route of a node's list of [DiskUsage].
const DiskUsagePath = "/skep/disk"

// DiskUsage says what uses a disk that has a part of the data directory. All sizes are in bytes.
type DiskUsage struct {
	Path       string
	Size, Free int64
	// Reserve is the part of Free that builds, pulls and copies leave to the tasks.
	Reserve int64
	// Parts add up to Size less Free, unless the file system shares or compresses blocks. The largest is the first.
	Parts []DiskPart
}

// DiskPart is one kind of data on a disk.
type DiskPart struct {
	What string
	Size int64
	// Spare is how much of it the node deletes by itself when the disk fills up.
	Spare int64
}
