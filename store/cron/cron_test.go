package cron_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/cron"
	"skep/store/object"
)

func job(labels ...string) *object.Service {
	s := &object.Service{}
	s.Spec.Mode.ReplicatedJob, s.JobStatus, s.Spec.Labels = &swarm.ReplicatedJob{}, &swarm.JobStatus{}, map[string]string{}
	for _, l := range labels {
		k, v, _ := strings.Cut(l, "=")
		s.Spec.Labels[k] = v
	}
	return s
}

func TestCheck(t *testing.T) {
	const daily = "skep.cron=@daily"
	service, inside := job(daily), job()
	service.Spec.Mode = swarm.ServiceMode{}
	inside.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Labels: service.Spec.Labels}
	for want, s := range map[string]*object.Service{
		"skep.cron needs the mode":    service,
		"skep.cron belongs":           inside,
		"skep.cron: ":                 job("skep.cron="),
		"skep.cron.zone needs":        job("skep.cron.zone=UTC"),
		"skep.cron.zone: ":            job(daily, "skep.cron.zone=Local"),
		"skep.cron.overlap: ":         job(daily, "skep.cron.overlap=allow"),
		"skep.cron.window: ":          job(daily, "skep.cron.window=1s"),
		"skep.cron.timezone is unkno": job(daily, "skep.cron.timezone=UTC"),
	} {
		if err := cron.Check(&s.Spec); err == nil || !strings.Contains(err.Error(), "label "+want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// TestClocks plans a daily job at the given minutes of a clock, and counts its runs.
func TestClocks(t *testing.T) {
	const day = 24 * 60
	for name, tt := range map[string]struct {
		minutes []int64
		runs    uint64
		why     string
	}{
		"on time":           {[]int64{day - 1, day, day, day + 1}, 1, ""},
		"set back":          {[]int64{day, day - 30, day, day + 1}, 1, ""},
		"missed become one": {[]int64{3*day + 60, 3*day + 61}, 1, ""},
		"too late":          {[]int64{day + 61, day + 62}, 0, "a run was missed"},
		"far ahead":         {[]int64{900 * day, 10, day}, 2, ""},
	} {
		s := job("skep.cron=@daily")
		cron.Created(s, time.Unix(1, 0))
		for _, minute := range tt.minutes {
			now := time.Unix(60*minute, 0)
			if s, _ = cron.Plan(s, now); cron.Running(s) {
				s = cron.End(s, true, now)
			}
		}
		if why, _, _ := strings.Cut(s.Cron.Why, ","); s.JobStatus.JobIteration.Index != tt.runs || why != tt.why {
			t.Errorf("%s: %d runs, %+v", name, s.JobStatus.JobIteration.Index, s.Cron)
		}
	}
}
