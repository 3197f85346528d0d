// Package schedule reads the schedules of jobs and backups, and finds their due times.
package schedule

import (
	"fmt"
	"time"
	_ "time/tzdata" // the OS image has no zones

	"github.com/robfig/cron/v3"
)

// Schedule is a set of due times.
type Schedule struct {
	spec cron.Schedule
	zone *time.Location
}

// Parse reads a schedule in the syntax of cron. An empty zone is UTC.
func Parse(text, zone string) (Schedule, error) {
	loc, err := time.LoadLocation(zone)
	if err != nil {
		return Schedule{}, fmt.Errorf("%q is no time zone, such as Europe/Berlin", zone)
	}
	spec, err := cron.ParseStandard(text)
	if err != nil {
		return Schedule{}, fmt.Errorf("%q is no schedule, such as \"0 3 * * *\": %w", text, err)
	}
	return Schedule{spec: spec, zone: loc}, nil
}

// Next returns the first due time that is later than after.
func (s Schedule) Next(after time.Time) time.Time { return s.spec.Next(after.In(s.zone)) }
