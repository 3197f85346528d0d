package warning

import (
	"strings"
	"testing"
)

func TestGroup_ListsTheSubjectsOfEqualWarnings(t *testing.T) {
	for name, tt := range map[string]struct{ texts, want string }{
		"keys": {
			"compose.yaml:3: services.a.develop: it has no effect\nother\ncompose.yaml:9: services.b.develop: it has no effect\nline 2: services.c.develop: it has no effect",
			"compose.yaml:3: services.a.develop: it has no effect (the same for services.b.develop, services.c.develop)\nother",
		},
		"variables": {
			"c.yml:3: services.a.environment.X: variable A is not set\nc.yml:4: services.a.image: variable B is not set\nc.yml:5: variable C is not set",
			"c.yml:3: services.a.environment.X: variable A is not set (the same for B, C)",
		},
		"a name in a command": {
			"service s_a runs: run 'skep service rm s_a'\nservice s_b runs: run 'skep service rm s_b'",
			"service s_a runs: run 'skep service rm s_a' (the same for s_b)",
		},
		"other details": {
			"service a is scaled to 3\nservice a is scaled to 4\nservice b is scaled to 5",
			"service a is scaled to 3\nservice a is scaled to 4\nservice b is scaled to 5",
		},
		"another word than the group's": {
			"job a is late\njob b is late\ntask a is late",
			"job a is late (the same for b)\ntask a is late",
		},
		"other keys":   {"c.yml:1: s.a.x: no effect\nc.yml:2: s.a.y: no effect", "c.yml:1: s.a.x: no effect\nc.yml:2: s.a.y: no effect"},
		"a repetition": {"it is late\nit is late", "it is late"},
	} {
		if got := strings.Join(Group(strings.Split(tt.texts, "\n")), "\n"); got != tt.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, tt.want)
		}
	}
}
