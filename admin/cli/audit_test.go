package cli

import (
	"slices"
	"testing"

	"skep/admin/api"
)

func TestWithoutForwarded_KeepsWhatNoOtherRecordTells(t *testing.T) {
	by := func(who, transport string) record {
		return record{AuditRecord: api.AuditRecord{Principal: who, Transport: transport}}
	}
	want := []record{by("ann", "tcp"), by("manager down", "swarm"), by("manager m1", "tcp")}
	got := withoutForwarded(append(slices.Clone(want), by("manager m1", "swarm")), map[string]bool{"m1": true, "down": false})
	if !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}
