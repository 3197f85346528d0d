package metadata

import (
	"log/slog"
	"testing"
	"testing/fstest"

	"skep/appliance/boot/seed"
	"skep/net/link/linktest"
)

// The tests have a network of their own, and only look at its rules. Package seed shows that those block packets.
func TestMain(m *testing.M) { linktest.Main(m) }

func TestGuard_FollowsTheNodeFileAndSurvivesAFlush(t *testing.T) {
	cloud := seed.Cloud{Platform: seed.Hetzner, Address: "192.0.2.1"}
	withUserData := func(text string) *Guard {
		return New(fstest.MapFS{"user-data.txt": {Data: []byte(text)}}, cloud, slog.New(slog.DiscardHandler))
	}
	g := withUserData("write_files: [{path: /etc/swarm.yaml}]")
	for _, step := range []struct {
		name      string
		do        func() error
		isGuarded bool
	}{
		{name: "other user data", do: func() error { return withUserData("packages: [nginx]").Set(true) }},
		{name: "start", do: func() error { return g.Set(true) }, isGuarded: true},
		{name: "flush", do: func() error { return cloud.Guard(false) }},
		{name: "repair", do: g.repair, isGuarded: true},
		{name: "the node file allows it", do: func() error { return g.Set(false) }},
		{name: "repair when allowed", do: g.repair},
	} {
		if err := step.do(); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if got, err := seed.IsGuarded(); got != step.isGuarded || err != nil {
			t.Errorf("%s: the rules exist: %t, %v", step.name, got, err)
		}
	}
}
