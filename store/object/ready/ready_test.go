package ready_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/object/ready"
)

func TestOf(t *testing.T) {
	const starting, running = swarm.TaskStateStarting, swarm.TaskStateRunning
	for name, tt := range map[string]struct {
		ready.Evidence
		want ready.State
	}{
		"it has just started":            {ready.Evidence{State: starting}, ready.Absent},
		"it has ended":                   {ready.Evidence{State: swarm.TaskStateFailed, Reason: object.ReasonFailsRequests}, ready.Absent},
		"its node waits for it":          {ready.Evidence{State: starting, Reason: object.ReasonNotServing}, ready.NotServing},
		"it runs":                        {ready.Evidence{State: running, MustAnswer: true}, ready.Ready},
		"it answers no visitor":          {ready.Evidence{State: running, Reason: object.ReasonSilent}, ready.NotServing},
		"some requests have failed":      {ready.Evidence{State: running, Reason: object.ReasonDoubtful}, ready.Unproven},
		"it is unhealthy":                {ready.Evidence{State: running, Reason: object.ReasonUnhealthy}, ready.Failing},
		"it is as deaf as the old one":   {ready.Evidence{State: running, Serving: object.ServesNoPorts}, ready.Ready},
		"a first version is deaf":        {ready.Evidence{State: running, Serving: object.ServesNoPorts, MustAnswer: true}, ready.NotServing},
		"a first version hangs":          {ready.Evidence{State: running, Response: object.RespondsNot, MustAnswer: true}, ready.NotServing},
		"a first version answers it 500": {ready.Evidence{State: running, Response: object.RespondsWithError, MustAnswer: true}, ready.NotServing},
		"or 503":                         {ready.Evidence{State: running, Response: object.RespondsUnavailable, MustAnswer: true}, ready.NotServing},
		"it fails as the old one does":   {ready.Evidence{State: running, Response: object.RespondsWithError}, ready.Ready},
	} {
		if got := ready.Of(tt.Evidence); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestStored_KeepsTheResponseThroughAVerdict(t *testing.T) {
	var task object.Task
	served := object.Served{Ports: []uint16{80, 9100}, Response: object.RespondsWithError}
	task.SetReport(object.TaskReport{TaskStatus: swarm.TaskStatus{State: swarm.TaskStateRunning, Message: "started"}, Served: served})
	task.SetServing(object.ServesRequests)
	task.SetReport(task.Report())
	if got := ready.Stored(&task); got.Response != served.Response || got.Serving != object.ServesRequests {
		t.Errorf("got %+v", got)
	}
}

func TestLimit(t *testing.T) {
	for monitor, want := range map[time.Duration]time.Duration{
		0: 10 * time.Minute, 10 * time.Second: 10 * time.Minute, 20 * time.Second: 90 * time.Second, time.Hour: time.Hour,
	} {
		if got := ready.Limit(&swarm.ServiceSpec{UpdateConfig: &swarm.UpdateConfig{Monitor: monitor}}); got != want {
			t.Errorf("with a monitor period of %v: got %v, want %v", monitor, got, want)
		}
	}
}
