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
			params:  params{boolean("preview", "Do not let a new key take effect. Fetch it again once you have stored it.")},
			details: "It needs a quorum. A key that nobody has fetched before takes effect once this response has been delivered. " + needsAutolock + bare,
			returns: jsonOrText[swarm.UnlockKeyResponse](),
		},
		"GET /skep/swarm/unlock-key/local": {
			summary: "Show the unlock key of this manager's disk",
			details: "It needs no quorum, and is outdated if the manager has missed a rotation. The status is 409 if the node starts without a key. " + bare,
			returns: jsonOrText[swarm.UnlockKeyResponse](),
		},
		"POST /skep/swarm/rotate/unlock-key": {
			summary: "Replace the unlock key",
			details: "The body is a key that you have saved, as for `/skep/swarm/autolock`, and the request can be repeated. " +
				"Without a body the swarm creates the key, and the previous one works until the response has been delivered. " +
				"The header `Skep-Need-Old-Key` repeats the host names of `NeedOldKey`. " + needsAutolock + bare,
			takes:   optional(jsonOrText[swarm.UnlockRequest]()),
			returns: jsonOrText[api.RotatedKey](),
		},
		"POST /skep/swarm/rotate/ca": {
			summary: "Start a rotation of the CA",
			details: "`GET /skep/swarm` shows its progress. Both join tokens change when it finishes.",
			returns: jsonOf[api.CARotation](),
		},
	}
}
