package hostapi

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
)

func TestInspect_OldClientsFindTheShortIDAndHostnameAmongAliases(t *testing.T) {
	const short = "0123456789ab"
	for hostname, want := range map[string][]string{short: {"www", short}, "www": {"www", short}, "db": {"www", short, "db"}} {
		own := &network.EndpointSettings{Aliases: []string{"www"}}
		c := container.InspectResponse{
			ID: short + "cdef", Config: &container.Config{Hostname: hostname},
			NetworkSettings: &container.NetworkSettings{Networks: map[string]*network.EndpointSettings{"own": own, "bridge": {}}},
		}
		got := withAliasesBefore145(c).NetworkSettings.Networks
		if !slices.Equal(got["own"].Aliases, want) || got["bridge"].Aliases != nil || len(own.Aliases) != 1 {
			t.Errorf("%s: got %v, on the bridge %v, and the original has %v", hostname, got["own"].Aliases, got["bridge"].Aliases, own.Aliases)
		}
	}
}
