// Package cron has the rules for jobs that run on a schedule.
//
// The schedule is in the service's labels, and its state in [object.CronStatus]. A run starts in the same write of the
// service that marks its due time as handled. So no due time runs twice, whichever manager is the leader and whatever
// its clock shows.
package cron

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/schedule"
)

// settings are what the labels say.
type settings struct {
	schedule schedule.Schedule
	// replace: a due time stops a run that is under way.
	replace bool
	// window is how late a run may begin.
	window time.Duration
}

// Scheduled reports whether a spec is that of a job with a schedule.
func Scheduled(spec *swarm.ServiceSpec) bool {
	_, ok := spec.Labels[labelspec.Cron]
	return ok && object.IsJob(spec.Mode)
}

// Check refuses labels of a schedule that are wrong, unknown or in the wrong place.
func Check(spec *swarm.ServiceSpec) error {
	if err := check(spec); err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "label %v", err)
	}
	return nil
}

func check(spec *swarm.ServiceSpec) error {
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		if keys := ours(c.Labels); len(keys) > 0 {
			return fmt.Errorf("%s belongs to the service, not to its containers: use --label, or deploy.labels in a stack file", keys[0])
		}
	}
	keys := ours(spec.Labels)
	for _, key := range keys {
		if !slices.Contains([]string{labelspec.Cron, labelspec.CronZone, labelspec.CronOverlap, labelspec.CronWindow}, key) {
			return fmt.Errorf("%s is unknown: the supported labels are %s, %s, %s and %s", key, labelspec.Cron, labelspec.CronZone, labelspec.CronOverlap, labelspec.CronWindow)
		}
	}
	switch {
	case len(keys) == 0:
		return nil
	case keys[0] != labelspec.Cron:
		return fmt.Errorf("%s needs the label %s", keys[0], labelspec.Cron)
	case !object.IsJob(spec.Mode):
		return errors.New(labelspec.Cron + " needs the mode replicated-job or global-job")
	}
	_, err := parse(spec.Labels)
	return err
}

// ours returns the keys that begin like labelspec.Cron, in order.
func ours(labels map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(labels)), func(key string) bool { return !strings.HasPrefix(key, labelspec.Cron) })
}

func parse(labels map[string]string) (s settings, err error) {
	if _, err = schedule.Zone(labels[labelspec.CronZone]); err != nil {
		return s, fmt.Errorf("%s: %w", labelspec.CronZone, err)
	}
	if s.schedule, err = schedule.Parse(labels[labelspec.Cron], labels[labelspec.CronZone]); err != nil {
		return s, fmt.Errorf("%s: %w", labelspec.Cron, err)
	}
	overlap := cmp.Or(labels[labelspec.CronOverlap], "skip")
	if s.replace = overlap == "replace"; !s.replace && overlap != "skip" {
		return s, fmt.Errorf("%s: %q is neither skip nor replace", labelspec.CronOverlap, overlap)
	}
	if s.window, err = time.ParseDuration(cmp.Or(labels[labelspec.CronWindow], "1h")); err != nil || s.window < 10*time.Second {
		return s, fmt.Errorf("%s: %q is not a duration of 10s or more, such as 1h", labelspec.CronWindow, labels[labelspec.CronWindow])
	}
	return s, nil
}

// Next returns the first due time of a job after now, or the zero time if it has no schedule.
func Next(spec *swarm.ServiceSpec, now time.Time) time.Time {
	s, err := parse(spec.Labels)
	if err != nil || !Scheduled(spec) {
		return time.Time{}
	}
	return s.schedule.Next(now)
}
