package record

import "testing"

func TestIsSpentTask_CountsATaskThatNeverStarted(t *testing.T) {
	r := Container{Name: "web.1.a"}
	r.Config.Labels = map[string]string{"com.docker.swarm.task.id": "a"}
	if created, running := r.IsSpentTask(Status{}), r.IsSpentTask(Status{Running: true}); !created || running {
		t.Errorf("spent: one that is created %v, one that runs %v", created, running)
	}
}
