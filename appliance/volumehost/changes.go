package volumehost

import (
	"context"
	"sync"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/pace"
)

// A volume with automatic failover is synced whenever it has changed, but an idle one must cost no freeze and no
// transfer. The leader therefore asks the home to respond when a sync is worthwhile, and affordable for the tasks.

const (
	// freezeShare limits the time for which tasks are frozen to one part in so many, and scanShare the time that the
	// node spends on scanning idle volumes, all of them together.
	freezeShare = 25
	scanShare   = 50
	// scanInterval is the least time between two scans of an idle volume.
	scanInterval = 500 * time.Millisecond
)

// AwaitChange implements [volumerpc.Node].
func (sn *sender) AwaitChange(ctx context.Context, homes []volumerpc.Ref, taken int64) error {
	sn.watched.Add(1)
	defer sn.watched.Add(-1)
	for _, ref := range homes {
		if err := pace.Pause(ctx, time.Until(sn.mirrors.rests.of(ref.ID).until)); err != nil {
			return err
		}
	}
	for {
		began := time.Now()
		for _, ref := range homes {
			home, err := sn.volumes.Find(volumes.Ref(ref), volumes.Home)
			if err != nil {
				return err
			}
			if changed, err := treesync.ChangedSince(ctx, home.Data, time.Unix(0, taken)); changed || err != nil {
				return err
			}
		}
		rest := time.Since(began) * scanShare * time.Duration(sn.watched.Load())
		if err := pace.Pause(ctx, max(rest, scanInterval)); err != nil {
			return err
		}
	}
}

// freezeRest is the time for which a volume's tasks run undisturbed after their freezes.
type freezeRest struct {
	// frozen is the length of the last freeze.
	frozen time.Duration
	until  time.Time
}

// after returns the rest after another freeze, which has just ended.
func (r freezeRest) after(frozen time.Duration, now time.Time) freezeRest {
	// One slow freeze says little about the next, and a rest after it would only make the copy older.
	rest := min(frozen, r.frozen) * (freezeShare - 1)
	// Several standbys each have their own freezes, so a rest that was cut short is made up for. It is only one, because
	// syncs at a fixed interval ignore the rests, and would pile them up.
	owed := min(max(r.until.Sub(now), 0), rest)
	return freezeRest{frozen: frozen, until: now.Add(owed + rest)}
}

// freezeRests has a [freezeRest] for each volume's ID.
type freezeRests struct{ byID sync.Map }

func (rs *freezeRests) of(id string) freezeRest {
	stored, _ := rs.byID.Load(id)
	r, _ := stored.(freezeRest)
	return r
}

// note records a freeze. The caller holds the lane mirroring of each home.
func (rs *freezeRests) note(homes []volumes.Held, frozen time.Duration, now time.Time) {
	for _, home := range homes {
		rs.byID.Store(home.ID, rs.of(home.ID).after(frozen, now))
	}
}
