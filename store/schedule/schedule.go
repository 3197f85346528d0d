// Package schedule reads the schedules of jobs and backups, and finds their due times.
//
// Daylight saving time needs two rules. When clocks go forward, the due times that are skipped become a single one, at
// the moment of the change. When clocks go back, a due time that occurs twice counts only the first time. Neither rule
// applies to a schedule that runs every hour: it keeps its interval.
package schedule

import (
	"time"
	_ "time/tzdata" // the OS image has no zones
)

// horizon is longer than the time between any two due times: eight years for 29 February.
const horizon = 9 * 366 * 24 * time.Hour

// Schedule is a set of due times.
type Schedule struct {
	minutes, hours, days, months, weekdays set
	// either is set if a day has to be only in days or in weekdays.
	either bool
	zone   *time.Location
	// every, if not 0, replaces the rest. Its multiples count from the Unix epoch.
	every time.Duration
}

// set has a bit for each value of a field.
type set uint64

const allHours set = 1<<24 - 1

func (s set) has(n int) bool { return s&(1<<n) != 0 }

// Next returns the first due time that is later than after, in the schedule's zone. The zero
// Schedule has none, and returns the zero time.
func (s Schedule) Next(after time.Time) time.Time {
	if s.zone == nil {
		return time.Time{}
	}
	if n := int64(s.every / time.Second); n > 0 {
		return time.Unix((after.Unix()/n+1)*n, 0).In(s.zone)
	}
	for from := time.Unix(after.Unix()+1, 0).In(s.zone); from.Sub(after) < horizon; {
		due, end := s.nextInPeriod(from)
		if end.IsZero() || due.Before(end) {
			return due.In(s.zone)
		}
		from = end
	}
	return time.Time{}
}

// nextInPeriod returns the first due time at or after from if the zone kept its present offset,
// and when that offset may end. A zero end is never.
func (s Schedule) nextInPeriod(from time.Time) (due, end time.Time) {
	start, end := from.ZoneBounds()
	if !end.IsZero() && !end.After(from) { // package time ends leap years a day early
		end = from.Add(time.Hour)
	}
	offset := offsetAt(from)
	wall := from.UTC().Add(offset)
	if !start.IsZero() && s.hours != allHours {
		// Go on from what the clock would have shown without the change.
		unchanged := start.UTC().Add(offsetAt(start.Add(-time.Second)))
		if from.Equal(start) || unchanged.After(wall) {
			wall = unchanged
		}
	}
	if due = s.nextOnClock(wall).Add(-offset); due.Before(from) {
		due = from // it was in the gap
	}
	return due, end
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// nextOnClock returns the first due time at or after t on a clock that never changes, or the zero
// time if there is none.
func (s Schedule) nextOnClock(t time.Time) time.Time {
	limit := t.Add(horizon)
	for t = t.Add(time.Minute - 1).Truncate(time.Minute); t.Before(limit); {
		switch {
		case !s.onDay(t):
			t = t.Truncate(24 * time.Hour).Add(24 * time.Hour)
		case !s.hours.has(t.Hour()):
			t = t.Truncate(time.Hour).Add(time.Hour)
		case !s.minutes.has(t.Minute()):
			t = t.Add(time.Minute)
		default:
			return t
		}
	}
	return time.Time{}
}

func (s Schedule) onDay(t time.Time) bool {
	day, weekday := s.days.has(t.Day()), s.weekdays.has(int(t.Weekday()))
	return s.months.has(int(t.Month())) && (day && weekday || s.either && (day || weekday))
}
