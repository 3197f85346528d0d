package builder

import (
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/registry"

	"skep/exec/buildspec"
)

func TestPlan_HasTheStagesThatTheTargetNeeds(t *testing.T) {
	for _, tt := range []struct{ text, target, want string }{
		{"FROM x AS a;FROM x AS b;FROM a", "", "[0 2]"},
		{"FROM x AS a;FROM x AS b;FROM a", "B", "[1]"},
		{"ARG S=b;FROM x AS a;FROM x AS b;FROM $S", "", "[1 2]"},
		{"FROM x;FROM x AS b;FROM x;RUN --mount=from=b,target=/b true;COPY --from=0 a a", "", "[0 1 2]"},
		{"FROM x AS x", "", "[0]"},
		{"FROM x AS a;COPY --from=b a a;FROM a AS b", "", "circular"},
		{"FROM x", "a", `target stage "a"`},
		{"FROM x;RNU true", "", "line 2"},
		{"ARG A", "", "no FROM"},
		{"# syntax=docker/dockerfile:1;FROM x", "", "[0]"},
		{"# syntax=other;FROM x", "", "not supported"},
	} {
		p, err := newPlan([]byte(strings.ReplaceAll(tt.text, ";", "\n")), &buildspec.Build{Target: tt.target}, nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(p.order)
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.text, got, tt.want)
		}
	}
}

func TestPlanPrune_RemovesTheOldestUntilTheRestFits(t *testing.T) {
	list := []build.CacheRecord{{ID: "shared", Size: 10, Shared: true}, {ID: "a", Size: 10}, {ID: "busy", Size: 10, InUse: true}, {ID: "b", Size: 10}}
	for _, tt := range []struct {
		p    buildspec.Prune
		want string
	}{
		{buildspec.Prune{}, "a b"},
		{buildspec.Prune{All: true}, "shared a b"},
		{buildspec.Prune{MaxUsed: 20}, "a"},
		{buildspec.Prune{MaxUsed: 30}, ""},
		{buildspec.Prune{MinFree: 105}, "a"},
		{buildspec.Prune{MinFree: 999, Reserved: 20}, "a"},
		{buildspec.Prune{Keep: func(r build.CacheRecord) bool { return r.ID == "a" }}, "b"},
	} {
		if got := strings.Join(planPrune(list, tt.p, 100), " "); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.p, got, tt.want)
		}
	}
}

func TestCredentials_GoToTheirRegistryOnly(t *testing.T) {
	all := map[string]registry.AuthConfig{"https://index.docker.io/v1/": {Username: "hub"}, "reg.example:5000": {Username: "own"}}
	for ref, want := range map[string]string{"nginx": "hub", "reg.example:5000/a": "own", "reg.example/a": ""} {
		if got := credentials(all, ref); (got == nil) != (want == "") || got != nil && got.Username != want {
			t.Errorf("%s: got %v, want %q", ref, got, want)
		}
	}
}

func TestOutput_SendsWholeCharacters(t *testing.T) {
	var got []string
	o := output{kind: buildspec.Stdout, send: func(m buildspec.Event) { got = append(got, m.Text) }}
	for _, b := range []byte("a€b") {
		_, _ = o.Write([]byte{b})
	}
	if strings.Join(got, " ") != "a € b" {
		t.Errorf("got %q", got)
	}
}
