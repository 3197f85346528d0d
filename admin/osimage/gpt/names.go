package gpt

// The names of the OS image's partitions. Partitions are always found by name, never by
// number.
const (
	ConfigName = "SWARM-CONFIG"
	BIOSName   = "SWARM-BIOS"
	ESPName    = "SWARM-ESP"
	DataName   = "SWARM-DATA"
)

// Fresh is an attribute of the partition [ConfigName]. It says that whatever lies behind the system has
// been given up: the image has just been written to the disk, or the machine was reset. It ends when
// the data partition is first mounted. Other programs drop attributes that they do not know, which errs on
// the side of the data.
const Fresh = 1 << 49
