package openapitest

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

func swarmRoutes() map[string]route {
	const (
		bare          = "With `Accept: text/plain`, the response is the bare value and a line feed."
		needsAutolock = "The status is 409 if autolock is off. "
	)
	return map[string]route{
		"GET /skep/swarm": {
			summary: "Show this node's state, and on a manager that of the swarm",
			details: "A locked node responds too.",
			returns: jsonOf[api.SwarmState](),
		},
		"POST /skep/swarm/unlock": {
			summary: "Unlock this node",
			details: "The body is the bare key or JSON, whatever its content type. The response does not wait for a quorum. " +
				"An unlocked node only checks the key. The status is 401 for a wrong key, and 409 if the node has none.",
			takes:   jsonOrText[swarm.UnlockRequest](),
			returns: jsonOf[api.SwarmUnlocked](),
		},
		"POST /skep/swarm/autolock": {
			summary: "Turn autolock on with your own key",
			details: "The key is `SWMKEY-1-` and 32 random bytes in Base64 without padding. The status is 409 if the swarm has another key.",
			takes:   jsonOrText[swarm.UnlockRequest](),
			returns: jsonOf[api.SwarmState](),
		},
		"GET /skep/swarm/tokens/worker": {
			summary: "Show the join token for workers",
			details: bare,
			returns: jsonOrText[api.JoinToken](),
		},
		"POST /skep/swarm/rotate/worker-token": {
			summary: "Replace the join token for workers",
			details: bare,
			returns: jsonOrText[api.JoinToken](),
		},
		"GET /skep/swarm/tokens/manager": {
			summary: "Show the join token for managers",
			details: bare,
			returns: jsonOrText[api.JoinToken](),
		},
		"POST /skep/swarm/rotate/manager-token": {
			summary: "Replace the join token for managers",
			details: bare,
			returns: jsonOrText[api.JoinToken](),
		},
		"GET /skep/swarm/unlock-key": {
			summary: "Show the unlock key",
			details: "The first request creates the key, and the managers lock with it. The status is 503 if the manager has had no leader since it started, because its key may be outdated. " + needsAutolock + bare,
			returns: jsonOrText[swarm.UnlockKeyResponse](),
		},
		"POST /skep/swarm/rotate/unlock-key": {
			summary: "Replace the unlock key",
			details: needsAutolock + bare,
			returns: jsonOrText[swarm.UnlockKeyResponse](),
		},
		"POST /skep/swarm/rotate/ca": {
			summary: "Start a rotation of the CA",
			details: "`GET /skep/swarm` shows its progress. Both join tokens change when it finishes.",
			returns: jsonOf[api.CARotation](),
		},
	}
}
