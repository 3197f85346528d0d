package volumehost

import "context"

// RunOutOfRoom does what the watch of the disk does when that is full.
func (h *Host) RunOutOfRoom(ctx context.Context) {
	h.giveWay(ctx, h.spares(""), func() bool { return true })
}
