package managerrole

import "testing"

func TestAnnouncement_CountsForNoEarlierEpochOfTheSameSwarm(t *testing.T) {
	for text, want := range map[string]bool{
		"skep-manager ours 8 2377\n":  true,
		"skep-manager ours 7 2377\n":  true,
		"skep-manager ours 6 2377\n":  false,
		"skep-manager other 8 2377\n": false,
		"skep-manager ours 8 99999\n": false,
		"skep-manager ours 8":         false,
		"":                            false,
	} {
		if port, ok := AnnouncePort(text, "ours", 7); ok != want || ok && port != 2377 {
			t.Errorf("%q: got %d, %v", text, port, ok)
		}
	}
}
