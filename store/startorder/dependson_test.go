package startorder

import (
	"cmp"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestRule10_DependsOnOrdersOnlyAReleaseAndAFirstStart(t *testing.T) {
	const (
		dependsOn = "services: {web: {depends_on: [worker]}, other: {deploy: {labels: {skep.after: worker}}}}"
		written   = "x-a: &a {labels: [skep.after=worker]}\nservices: {web: {depends_on: [worker], deploy: *a}}"
	)
	// The worker has no task. The last release has updated web to the image "img".
	for name, tt := range map[string]struct {
		// ran is the image of web's ended task, if it has one.
		ran, file          string
		decided            []string
		outcome            object.Outcome
		keepsWorker, waits bool
	}{
		"a first start":                  {file: dependsOn, outcome: object.Deploying, waits: true},
		"a restart":                      {ran: "img", decided: []string{"worker"}, outcome: object.Deploying},
		"a restart without decisions":    {ran: "img", file: dependsOn},
		"a link":                         {ran: "img", file: "services: {web: {links: ['worker:w']}}"},
		"no history of tasks":            {file: dependsOn, outcome: object.Succeeded},
		"a change by hand":               {ran: "old", file: dependsOn, outcome: object.Succeeded},
		"a release of both":              {ran: "old", file: dependsOn, outcome: object.Deploying, waits: true},
		"a failed release of both":       {ran: "old", file: dependsOn, outcome: object.Failed, waits: true},
		"a release of web alone":         {ran: "old", file: dependsOn, outcome: object.Deploying, keepsWorker: true},
		"a written label":                {ran: "img", file: dependsOn, decided: []string{}, waits: true},
		"a label without decisions":      {ran: "img", file: written, waits: true},
		"a label that was added by hand": {ran: "img", file: "services: {web: {depends_on: [db]}}", decided: []string{"db"}, waits: true},
		"no file":                        {ran: "img", waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			state := storetest.New(t)
			state.Write(t, func(tx *store.Tx) {
				c := &object.Cluster{Format: object.CurrentFormat}
				c.ID = "c"
				tx.Create(c)
			})
			spec := service("s_web", labels{stackLabel: "s", labelspec.After: "worker"}).Spec
			first := object.Copy(spec)
			first.TaskTemplate.ContainerSpec.Image = cmp.Or(tt.ran, "img")
			snap := state.Write(t, func(tx *store.Tx) {
				store.CreateService(tx, service("s_worker", nil).Spec, nil)
				Created(store.CreateService(tx, first, nil))
			})
			web := object.Copy(Draft{State: snap}.named("s_web"))
			web.Spec = spec
			steps := []object.ReleaseStep{{Name: "s_worker", Action: object.StepUpdate}, {Name: "s_web", Action: object.StepUpdate, Spec: &spec, Sent: true}}
			if tt.keepsWorker {
				steps[0].Action = object.StepKeep
			}
			snap = state.Write(t, func(tx *store.Tx) {
				tx.Create(&object.Release{ID: "s/1", Stack: "s", Compose: tt.file, Steps: steps, Outcome: tt.outcome, Ended: web.CreatedAt.Add(time.Second)})
				if tt.ran != "" {
					tx.Create(&object.Task{ID: "t", ServiceID: web.ID, SpecVersion: web.SpecVersion, Slot: 1, RunningSince: 1, DesiredState: swarm.TaskStateShutdown})
				}
				if tt.decided != nil {
					tx.Create(&object.StackDecisions{ID: "s", Decisions: object.Decisions{DependsOn: map[string][]string{"s_web": tt.decided}}})
				}
			})
			if _, waits := Waiting(snap, web); waits != tt.waits {
				t.Errorf("waits: %v, want %v", waits, tt.waits)
			}
		})
	}
}
