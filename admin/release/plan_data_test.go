package release

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

func TestRule6_ARollbackNamesTheCodeThatStays(t *testing.T) {
	bind := mounts(mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/app"})
	volume := mounts(mount.Mount{Type: mount.TypeVolume, Source: "s_dir", Target: "/app"})
	label := func(key, value string) option {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Labels = map[string]string{key: value} }
	}
	changed, v1, v2 := label(labelspec.JobInputs, "2"), label(labelspec.Versions, "s_dir=1"), label(labelspec.Versions, "s_dir=2")
	const inVolume, onNode = "keeps the newer files in volume s_dir", "keeps the newer files in its bind mounts"
	for name, tt := range map[string]struct {
		earlier, present []option
		isUnfilled       bool
		want             string
	}{
		"a copied database":        {earlier: []option{bind}, present: []option{volume}},
		"edits with the copy":      {earlier: []option{bind}, present: []option{volume, changed}, want: inVolume},
		"an unfinished copy":       {earlier: []option{bind}, present: []option{volume, changed}, isUnfilled: true},
		"edits after the copy":     {earlier: []option{bind}, present: []option{volume, v2}, want: inVolume},
		"the version of the copy":  {earlier: []option{bind}, present: []option{volume, v1}},
		"no earlier version":       {earlier: []option{volume}, present: []option{volume, v2}, want: inVolume},
		"an earlier version":       {earlier: []option{volume, v1}, present: []option{volume, v2}},
		"a pull on the node":       {earlier: []option{bind}, present: []option{bind, changed}, want: onNode},
		"an unchanged bind mount":  {earlier: []option{bind, changed}, present: []option{bind, changed}},
		"a job with other scripts": {earlier: []option{bind, job}, present: []option{bind, job, changed}},
	} {
		present := specOf("web", "2", tt.present...)
		now := stateOf(present)
		now.Unfilled = map[string]bool{"s_dir": tt.isUnfilled}
		now.History = []*object.Release{succeeded(2, specOf("web", "2", volume, v1))}
		planned := Plan(succeeded(3, present), Wanted{Stack: "s", BackTo: succeeded(1, specOf("web", "1", tt.earlier...))}, now)
		if got := strings.Join(planned.Release.Withheld, "\n"); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
