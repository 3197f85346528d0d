package cli

import "testing"

func TestInDockerForm(t *testing.T) {
	for typed, want := range map[string]string{
		"3d": "72h", "2026-12-29 03:00:07": "2026-12-29T03:00:07",
		"90m": "90m", "d": "d", "-1d": "-1d", "2026-12-29": "2026-12-29", "1766977200": "1766977200",
	} {
		if got := inDockerForm(typed); got != want {
			t.Errorf("%q is %q; want %q", typed, got, want)
		}
	}
}
