package compose

import (
	"slices"
	"strings"
)

// selectProfiles removes the services whose profiles are not active from all files, and returns their full names.
func selectProfiles(o Options, stack string, files ...document) (inactive []string) {
	profiles := map[string][]string{}
	for _, d := range files {
		visit(d.tree, "services.*.profiles", func(service map[string]any, at keyPath) {
			for _, profile := range items(service["profiles"]) {
				profiles[at[1]] = append(profiles[at[1]], text(profile))
			}
			delete(service, "profiles")
		})
	}
	asked := o.Profiles
	if len(asked) == 0 {
		asked = strings.Split(strings.ReplaceAll(o.Variables["COMPOSE_PROFILES"], " ", ""), ",")
	}
	active := map[string]bool{}
	for _, name := range slices.Concat(asked, profiles[o.Activate]) {
		active[name] = true
	}
	for _, service := range sortedKeys(profiles) {
		if active["*"] || slices.ContainsFunc(profiles[service], func(name string) bool { return active[name] }) {
			continue
		}
		inactive = append(inactive, ServiceName(stack, service))
		for _, d := range files {
			delete(section(d.tree["services"]), service)
		}
	}
	return inactive
}
