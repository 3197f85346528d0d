package imagehost_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/appliance/imagehost"
	"skep/exec/images"
	"skep/store/object"
)

// disk has 1000 bytes, and the images a, b, c and d, of which a was used first and d just now.
type disk struct {
	used, each uint64
	now        time.Time
	removed    string
}

func (d *disk) Changed() <-chan struct{} { return nil }

func (d *disk) Unused() (all []images.Unused) {
	for id, age := range map[digest.Digest]time.Duration{"a": 3 * time.Hour, "b": 2 * time.Hour, "c": time.Hour, "d": time.Minute} {
		all = append(all, images.Unused{ID: id, Used: d.now.Add(-age), Layers: map[digest.Digest]int64{id: int64(d.each)}})
	}
	return all
}

func (d *disk) Evict(u images.Unused) (bool, error) {
	d.used -= d.each
	d.removed += string(u.ID)
	return true, nil
}

func TestCollect_RemovesTheLeastRecentlyUsed(t *testing.T) {
	for _, tt := range []struct {
		name       string
		used, each uint64
		kept, want string
		away       error
	}{
		{name: "at 80 %", used: 800, each: 100},
		{name: "down to 70 %", used: 810, each: 60, want: "ab"},
		{name: "not what was just used", used: 990, each: 20, want: "abc"},
		{name: "not what the leader keeps", used: 810, each: 60, kept: "a", want: "bc"},
		{name: "full of other things", used: 990, each: 3},
		{name: "no leader", used: 990, each: 100, away: errors.New("no leader")},
	} {
		d := &disk{used: tt.used, each: tt.each, now: time.Now()}
		c := imagehost.Collector{
			Store: d, Logger: slog.New(slog.DiscardHandler),
			Disk: func() imagehost.Disk { return imagehost.Disk{Used: d.used, Available: 1000 - d.used} },
			Ask: func(_ context.Context, r *imagehost.GCRequest) (*imagehost.GCReply, error) {
				return &imagehost.GCReply{Remove: !strings.Contains(tt.kept, string(r.ID))}, tt.away
			},
		}
		if err := c.Collect(t.Context(), d.now); !errors.Is(err, tt.away) || d.removed != tt.want {
			t.Errorf("%s: removed %q, %v; want %q", tt.name, d.removed, err, tt.want)
		}
		if err := c.Failure(); !errors.Is(err, tt.away) {
			t.Errorf("%s: the failure for status is %v", tt.name, err)
		}
	}
}

func TestDecide_KeepsWhatServicesNameAndTheLastCopy(t *testing.T) {
	id, target, manifest := digest.FromString("config"), digest.FromString("index"), digest.FromString("manifest")
	spec := func(image string) *swarm.ServiceSpec {
		return &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	}
	for _, tt := range []struct {
		now, previous       string
		built, copied, want bool
	}{
		{now: "other", want: true},
		{now: "app@" + digest.FromString("newer").String(), want: true},
		{now: "app"},
		{now: "renamed:1@" + target.String()},
		{now: "app@" + manifest.String()},
		{now: id.Encoded()[:12]},
		{now: "other", previous: "app:latest@" + target.String()},
		{now: "other", built: true},
		{now: "other", built: true, copied: true, want: true},
		{now: "app", built: true, copied: true},
	} {
		s := &object.Service{}
		if s.Spec = *spec(tt.now); tt.previous != "" {
			s.PreviousSpec = spec(tt.previous)
		}
		req := &imagehost.GCRequest{
			ID: id, Targets: []digest.Digest{target}, Manifests: []digest.Digest{manifest},
			Tags: []string{"docker.io/library/app:latest"}, Pulled: !tt.built,
		}
		if got := imagehost.DecideGC(req, []*swarm.ServiceSpec{&s.Spec, s.PreviousSpec}, func(digest.Digest, []string) bool { return tt.copied }); got.Remove != tt.want {
			t.Errorf("%+v: removed: %v", tt, got.Remove)
		}
	}
}
