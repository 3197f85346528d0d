package volumehost

import (
	"context"
	"time"

	"skep/exec/treesync"
	"skep/exec/volumes"
)

// missLife is how long a missed write is reported if this node makes no further backup of the volume.
const missLife = 7 * 24 * time.Hour

// noteMiss records it if the last use of a mirror has found a write that the kernel did not report.
func (m *mirrors) noteMiss(ctx context.Context, ref volumes.Ref, mirror *treesync.Mirror) {
	if mirror != nil && mirror.TakeMiss() {
		err := m.volumes.NoteMiss(ref)
		m.log.WarnContext(ctx, "found a change in a volume that the kernel did not report", "volume", ref.Name, "err", err)
	}
}

// forgetMisses ends the warnings about the missed writes that are over.
func (m *mirrors) forgetMisses(ctx context.Context, over func(volumes.Miss) bool) {
	for _, miss := range m.volumes.Misses() {
		if !over(miss) {
			continue
		}
		if err := m.volumes.ForgetMiss(miss); err != nil {
			m.log.WarnContext(ctx, "could not clear the warning about an unreported change in a volume", "volume", miss.Name, "err", err)
		}
	}
}

// MissedWrites returns the names of the volumes whose recent backups may lack a write.
func (m *mirrors) MissedWrites(now time.Time) (names []string) {
	for _, miss := range m.volumes.Misses() {
		if now.Sub(miss.Found) <= missLife {
			names = append(names, miss.Name)
		}
	}
	return names
}
