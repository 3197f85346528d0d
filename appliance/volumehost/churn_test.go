package volumehost

import (
	"context"
	"maps"
	"slices"
	"time"
)

// MeasureShortages makes the measurement that [Host.MirrorShortages] starts, and waits for it.
func (h *Host) MeasureShortages(ctx context.Context, now time.Time) []MirrorShortage {
	return slices.Collect(maps.Values(h.findShortages(ctx, h.churn.watched, now)))
}
