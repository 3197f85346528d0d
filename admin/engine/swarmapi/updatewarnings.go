package swarmapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/release"
	"skep/store/cron"
	"skep/store/labelspec"
	"skep/store/object"
)

// scheduleWarnings tells what becomes of a job that loses its schedule.
func scheduleWarnings(old *object.Service, spec swarm.ServiceSpec) []string {
	losesSchedule := old.Cron != nil && !cron.Scheduled(&spec)
	if !losesSchedule || isForced(old, spec) {
		return nil
	}
	return []string{fmt.Sprintf("job %s loses its schedule. That does not run it, but further updates do, such as: skep service update --force %[1]s", spec.Name)}
}

func isForced(old *object.Service, spec swarm.ServiceSpec) bool {
	return spec.TaskTemplate.ForceUpdate > old.Spec.TaskTemplate.ForceUpdate
}

// healthWarnings warns of an update that the service's health check cannot stop.
func healthWarnings(ctx context.Context, old *object.Service, spec swarm.ServiceSpec) []string {
	if byRelease, _ := release.IsSent(ctx); byRelease {
		return nil // a release fails if a task stays unhealthy
	}
	c := spec.TaskTemplate.ContainerSpec
	hasCheck := c != nil && c.Healthcheck != nil && !slices.Equal(c.Healthcheck.Test, []string{"NONE"})
	onlyReports := hasCheck && labelspec.ReportsHealth(spec.Labels)
	if !onlyReports || !deploys(old, spec) {
		return nil
	}
	return []string{fmt.Sprintf("service %s has the label %s=%s, so this update succeeds even if the new tasks are unhealthy: check skep status afterwards, or set the label to %s",
		spec.Name, labelspec.Health, labelspec.HealthReport, labelspec.HealthEnforce)}
}
