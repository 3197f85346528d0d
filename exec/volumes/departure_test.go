package volumes

import "testing"

func TestReleaseHomes_KeepsTheNameOnlyForTheVolumesData(t *testing.T) {
	for name, c := range map[string]struct {
		role                 Role
		confirmed, anonymous bool
		want                 string
	}{
		"a confirmed home":    {role: Home, confirmed: true, want: "pg=a"},
		"an unconfirmed home": {role: Home, want: "home1=a"},
		"an anonymous volume": {role: Home, confirmed: true, anonymous: true, want: "home1=a"},
		"a closed home":       {role: Closed, confirmed: true, want: "closed1=a"},
		"a standby copy":      {role: Copy, confirmed: true, want: "copy1=a"},
	} {
		s := reopen(t, t.TempDir())
		give(t, s, c.role, 1, "a")
		if c.confirmed {
			s.clearance.grant("id1")
		}
		must(t, s.NoteDeparture())
		s = reopen(t, s.Dir())
		must(t, s.ReleaseHomes(func(string) bool { return c.anonymous }))
		if got := describe(reopen(t, s.Dir())); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReleaseHomes_AdmitsContainersButNoTaskOfTheFormerSwarm(t *testing.T) {
	s := reopen(t, t.TempDir())
	give(t, s, Home, 1, "a")
	s.clearance.grant("id1")
	container, _ := s.GrantOf("pg")
	must(t, s.NoteDeparture(), s.ReleaseHomes(func(string) bool { return false }), s.Provide(t.Context(), container))
	if s.Provide(t.Context(), Grant{Name: "pg", ID: "id1", Epoch: 1}) == nil {
		t.Error("a task gets the local volume")
	}
}
