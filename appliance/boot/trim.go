package boot

import (
	"context"
	"errors"
	"time"

	"skep/appliance/boot/blockdev"
	"skep/store/pace"
)

const (
	// firstTrim comes soon enough for a machine that is restarted every day.
	firstTrim    = time.Hour
	trimInterval = 7 * 24 * time.Hour
)

// trimRegularly tells the disks which blocks are free, like fstrim. Without that, a thinly provisioned disk only ever
// grows, and an SSD wears faster.
func (st *storage) trimRegularly(ctx context.Context) {
	for pause := firstTrim; pace.Pause(ctx, pause) == nil; pause = trimInterval {
		for _, dir := range dataMounts() {
			if _, err := blockdev.Trim(dir); err != nil && !errors.Is(err, errors.ErrUnsupported) {
				st.journal.log("%v", err)
			}
		}
	}
}
