package release

import (
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

func TestRule13_ARollbackFindsEverySwitchToOtherData(t *testing.T) {
	// service returns the spec for "NAME SOURCE:TARGET[:ro]...".
	service := func(text string) swarm.ServiceSpec {
		words := strings.Fields(text)
		spec := specOf(words[0], "1")
		for _, word := range words[1:] {
			parts := strings.Split(word, ":")
			m := mount.Mount{Type: mount.TypeVolume, Source: parts[0], Target: parts[1], ReadOnly: len(parts) > 2}
			if strings.HasPrefix(m.Source, "/") {
				m.Type = mount.TypeBind
			}
			spec.TaskTemplate.ContainerSpec.Mounts = append(spec.TaskTemplate.ContainerSpec.Mounts, m)
		}
		return spec
	}
	for name, tt := range map[string]struct{ earlier, present, want string }{
		"a new volume":              {earlier: "db pg16:/d", present: "db pg17:/d", want: "service s_db would switch from pg17 to pg16"},
		"at a new path":             {earlier: "db pg17:/pg/data", present: "db pg18:/pg", want: "service s_db would switch from pg18 to pg17"},
		"next to the old volume":    {earlier: "db pg16:/d", present: "db pg16:/old pg17:/d", want: "service s_db would switch from pg17 to pg16"},
		"under a new name":          {earlier: "db pg16:/d", present: "db17 pg17:/d", want: "service s_db would switch from pg17 to pg16"},
		"another directory":         {earlier: "db /srv/a:/d", present: "db /srv/b:/d", want: "service s_db would switch from /srv/b to /srv/a"},
		"the same volume elsewhere": {earlier: "db pg:/a", present: "db pg:/b"},
		"the same volume, renamed":  {earlier: "db pg:/d", present: "postgres pg:/d"},
		"an added volume":           {earlier: "db pg:/d", present: "db pg:/d logs:/logs"},
		"a dropped volume":          {earlier: "db pg:/d logs:/logs", present: "db pg:/d"},
		"read-only files":           {earlier: "web v1:/site:ro", present: "web v2:/site:ro"},
		"a folder that was copied":  {earlier: "db /srv/pg:/d", present: "db pg:/d"},
		"an unrelated service":      {earlier: "cache redis:/data", present: "queue jobs:/spool"},
	} {
		present := service(tt.present)
		now := stateOf(present)
		planned := Plan(succeeded(2, present), Wanted{Stack: "s", BackTo: succeeded(1, service(tt.earlier))}, now)
		if got := fmt.Sprint(VolumeSwitches(planned.Release, now)); got != "["+tt.want+"]" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
