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
func (h *Host) noteMiss(ctx context.Context, ref volumes.Ref, mirror *treesync.Mirror) {
	if mirror != nil && mirror.TakeMiss() {
		err := h.Volumes.NoteMiss(ref)
		h.Logger.WarnContext(ctx, "a volume has changed without a report by the kernel", "volume", ref.Name, "err", err)
	}
}

// forgetMisses ends the warnings about the missed writes that are over.
func (h *Host) forgetMisses(ctx context.Context, over func(volumes.Miss) bool) {
	for _, m := range h.Volumes.Misses() {
		if !over(m) {
			continue
		}
		if err := h.Volumes.ForgetMiss(m); err != nil {
			h.Logger.WarnContext(ctx, "could not end the warning about a missed write", "volume", m.Name, "err", err)
		}
	}
}

// MissedWrites returns the names of the volumes whose recent backups may lack a write.
func (h *Host) MissedWrites(now time.Time) (names []string) {
	for _, m := range h.Volumes.Misses() {
		if now.Sub(m.Found) <= missLife {
			names = append(names, m.Name)
		}
	}
	return names
}
