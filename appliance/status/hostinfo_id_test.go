package status_test

import (
	"regexp"
	"testing"

	"skep/admin/config"
	"skep/appliance/status"
)

func TestHost_HasAUUIDOfItsOwnWithTheUsualDataDirectory(t *testing.T) {
	id := func(hostname string) string {
		h, err := status.ReadHost(status.Build{}, "/var/lib/skep", &config.Config{Hostname: hostname})
		if err != nil {
			t.Fatal(err)
		}
		info, err := h.Info(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return info.ID
	}
	first, again, other := id("n1"), id("n1"), id("n2")
	if first != again || first == other || !regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`).MatchString(first) {
		t.Errorf("n1 has %s and then %s, and n2 has %s", first, again, other)
	}
}
