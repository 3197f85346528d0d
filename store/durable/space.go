package durable

// SpaceForChanges returns how many bytes must be free on a manager's disk, of that many
// in all, for the manager to accept changes: a twentieth, but at least 64 MiB and at
// most 1 GiB.
func SpaceForChanges(total uint64) uint64 { return min(max(total/20, 64<<20), 1<<30) }
