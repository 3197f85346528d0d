package object_test

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// The sentences are spelt out, because released versions send and compare them.
func TestReasonOf_KnowsTheSentencesOfReleasedVersions(t *testing.T) {
	type status = swarm.TaskStatus
	for want, s := range map[object.Reason]status{
		object.ReasonNone:           {State: "pending", Err: "may be old: the swarm has no leader"},
		object.ReasonOther:          {State: "failed", Err: "task: non-zero exit (1): it is being rude"},
		object.ReasonUnplaceable:    {State: "pending", Err: "no suitable node (insufficient resources on 1 node)"},
		object.ReasonDelayed:        {State: "pending", Err: "volume data is moving to w1"},
		object.ReasonHeld:           {State: "ready", Err: "waits for db, which has no running task yet"},
		object.ReasonNotServing:     {State: "starting", Err: "its container does not listen on port 80 yet"},
		object.ReasonUnchecked:      {State: "running", Err: "its container has not passed its health check yet"},
		object.ReasonUnhealthy:      {State: "running", Err: "its container is unhealthy; its health check said: no"},
		object.ReasonSilent:         {State: "running", Err: "it has been sent requests, and has answered none"},
		object.ReasonDoubtful:       {State: "running", Err: "some of its first requests have failed"},
		object.ReasonFailsRequests:  {State: "running", Message: "started, but it fails its requests", Err: "it answered 9 of"},
		object.ReasonEvicted:        {State: "rejected", Message: "task rejected by constraint enforcer"},
		object.ReasonDisplaced:      {State: "failed", Message: "stopped because its volume moves or changes", Err: "task: non-zero exit (143)"},
		object.ReasonLost:           {State: "failed", Err: "exit status lost: the container was stopped with its machine"},
		object.ReasonUntrustedImage: {State: "rejected", Err: "untrusted image a.test/web: it has no signature"},
		object.ReasonUntrustedName:  {State: "rejected", Err: "untrusted image a.test/web: no rule matches"},
	} {
		if got := object.ReasonOf(s); got != want {
			t.Errorf("%+v: got %q, want %q", s, got, want)
		}
	}
}
