package object_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

func TestPlacement_SaysWhyANodeIsExcluded(t *testing.T) {
	n := &object.Node{}
	n.ID, n.Description.Platform = "a", swarm.Platform{OS: "linux", Architecture: "x86_64"}
	amd, arm := swarm.Platform{OS: "linux", Architecture: "amd64"}, swarm.Platform{Architecture: "arm64"}
	for name, tt := range map[string]struct {
		spec  *swarm.Placement
		want  object.Misfit
		unmet string
	}{
		"no placement":   {},
		"all is met":     {spec: &swarm.Placement{Constraints: []string{"node.id==a"}, Platforms: []swarm.Platform{arm, amd}}},
		"architecture":   {spec: &swarm.Placement{Platforms: []swarm.Platform{arm}}, want: object.WrongPlatform},
		"system":         {spec: &swarm.Placement{Platforms: []swarm.Platform{{OS: "windows"}}}, want: object.WrongPlatform},
		"does not parse": {spec: &swarm.Placement{Constraints: []string{"node.id=a"}}, want: object.InvalidConstraint},
		"constraints come first": {
			spec: &swarm.Placement{Constraints: []string{"node.id != a", "node.id==a", "node.id==b"}, Platforms: []swarm.Platform{arm}},
			want: object.UnmetConstraint, unmet: "node.id != a, node.id==b",
		},
	} {
		p := object.NewPlacement(tt.spec)
		if got, unmet := p.Check(n), strings.Join(p.Unmet(n), ", "); got != tt.want || unmet != tt.unmet {
			t.Errorf("%s: got %d, %q; want %d, %q", name, got, unmet, tt.want, tt.unmet)
		}
	}
}
