package migration

import (
	"maps"

	"skep/store/object"
)

// declinedLabel holds Cluster.WireGuardDeclined. Version 1.2.0 keeps the labels of the swarm, and ignores this one.
const declinedLabel = "io.skep.wireguard-declined"

// lowerDeclined changes c, but nothing that c shares with the stored cluster.
func lowerDeclined(c *object.Cluster) {
	if c.WireGuardDeclined {
		c.WireGuardDeclined = false
		c.Spec.Labels = maps.Collect(maps.All(c.Spec.Labels))
		c.Spec.Labels[declinedLabel] = "true"
	}
}

func raiseDeclined(c *object.Cluster) {
	if _, isLowered := c.Spec.Labels[declinedLabel]; isLowered {
		c.WireGuardDeclined = true
		delete(c.Spec.Labels, declinedLabel)
	}
}
