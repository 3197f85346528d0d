package gpt

// The names of the OS image's partitions. Partitions are always found by name, never by
// number.
const (
	ConfigName = "SWARM-CONFIG"
	BIOSName   = "SWARM-BIOS"
	ESPName    = "SWARM-ESP"
	DataName   = "SWARM-DATA"
)
