package object_test

import (
	"testing"

	"skep/store/object"
)

func TestIsTooOld_KnowsOnlyTheReleasesBeforeTheOldest(t *testing.T) {
	for want, versions := range map[bool][]string{
		true:  {"1.0.0", "1.1.0", "1.1.0-5-gabcdef", "88d7017", "b7c84e69", "9198955f"},
		false: {object.OldestVersion, "1.2.0-rc1", "1.10.0", "2.0.0", "2aa25aa3", "dev", "", "29.1.0"},
	} {
		for _, version := range versions {
			if got := object.IsTooOld(version); got != want {
				t.Errorf("%q: got %v, want %v", version, got, want)
			}
		}
	}
}
