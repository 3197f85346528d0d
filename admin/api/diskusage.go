package api

import (
	"fmt"
	"strings"
	"time"
)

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

// DeletionsPath is the route of a node's list of [Deletion].
const DeletionsPath = "/skep/disk/deleted"

// Deletion sums up the data of one kind that a node has deleted within the last day to free disk space.
type Deletion struct {
	// Path names the disk.
	Path string
	// What names the kind, such as "build cache".
	What  string
	Count int
	// Names has some of the services or volumes that the data belonged to.
	Names []string `json:",omitempty"`
	Last  time.Time
}

func (d Deletion) String() string {
	if len(d.Names) == 0 {
		return fmt.Sprintf("%s (%d)", d.What, d.Count)
	}
	return fmt.Sprintf("%s (%d, of %s)", d.What, d.Count, strings.Join(d.Names, ", "))
}
