package nodefile

import (
	"slices"

	"skep/admin/api"
	"skep/admin/config"
)

// Changes returns the keys in which two configurations differ. fresh is set for a node that has
// never been in a swarm.
func Changes(from, to *config.Config, fresh bool) (all []api.KeyChange) {
	for _, c := range config.Diff(from, to) {
		all = append(all, api.KeyChange{Key: c.Key, Effect: keyEffect(c.Effect, fresh)})
	}
	return all
}

func keyEffect(effect config.Effect, fresh bool) api.KeyEffect {
	switch effect {
	case config.AtOnce:
		return api.EffectAtOnce
	case config.AtReboot:
		return api.EffectReboot
	case config.AtReset:
		return api.EffectReset
	case config.AtFirstSwarm:
		if !fresh {
			return api.EffectNever
		}
	case config.AtRestart, config.WhileStopped:
	}
	return api.EffectRestart
}

func needsRestart(changes []api.KeyChange) bool {
	return slices.ContainsFunc(changes, func(c api.KeyChange) bool { return c.Effect == api.EffectRestart })
}
