package rights

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// plainField matches an action that prints one field of the scope other than the labels.
var plainField = regexp.MustCompile(`\{\{ *\.(Service\.(ID|Name)|(Node|Task)(\.\w+)+) *\}\}`)

// ReadsLabels reports whether a template in a container's spec may read the labels of its service.
// Every action that is more than a plain field counts, because {{.}} prints the labels too.
func ReadsLabels(c *swarm.ContainerSpec) bool {
	texts := append([]string{c.Hostname}, c.Env...)
	for _, m := range c.Mounts {
		texts = append(texts, m.Source, m.Target)
		if v := m.VolumeOptions; v != nil {
			texts = slices.AppendSeq(texts, maps.Values(v.Labels))
		}
		if hasOptions(m) {
			texts = slices.AppendSeq(texts, maps.Values(m.VolumeOptions.DriverConfig.Options))
		}
	}
	return slices.ContainsFunc(texts, func(text string) bool {
		return strings.Contains(plainField.ReplaceAllString(text, " "), "{{")
	})
}
