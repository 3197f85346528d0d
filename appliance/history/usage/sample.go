package usage

import (
	"math"
	"time"
)

// Snapshot has the counters of a node at one instant.
type Snapshot struct {
	at       time.Time
	readings map[source]reading
	// startup is set in a recorder's first snapshot, to how long the recorder had been running.
	startup time.Duration
}

// source is something that has counters, such as a container or a network interface. A series is the sum of its sources.
type source struct {
	series key
	// id changes whenever the counters start again from zero.
	id string
}

type reading struct {
	// started is when the counters were zero, or zero if that is not known.
	started time.Time
	// values are in the order and the units of the series' columns.
	values []uint64
}

// sampleBetween returns the usage between two snapshots.
func sampleBetween(before, after Snapshot) frame {
	elapsed := after.at.Sub(before.at)
	f := frame{millis: uint64(elapsed.Milliseconds()), rows: make(map[key]row, len(after.readings))}
	for src, now := range after.readings {
		earlier, wasRead := before.readings[src]
		switch {
		case wasRead:
		case now.started.After(before.at.Add(-before.startup)):
			earlier.values = make([]uint64, len(now.values))
		default:
			// Its counters may cover days, which would all seem to belong to this sample.
			earlier = now
		}
		columns := layouts[src.series.kind()].columns
		r := make(row, len(now.values))
		for i, value := range now.values {
			increase := value - min(value, earlier.values[i]) // the kernel's counter of iowait may go back
			switch isBucket := i >= len(columns); {
			case isBucket:
				r[i].sum = increase
			case columns[i].isGauge:
				r[i] = stat{sum: uint64(math.Round(float64(value) * elapsed.Seconds())), peak: value}
			default:
				r[i] = stat{sum: increase, peak: uint64(math.Ceil(float64(increase) / elapsed.Seconds()))}
			}
		}
		f.rows[src.series] = f.rows[src.series].plus(r)
	}
	return f
}
