package imagehost_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/admin/engine/stackstate"
	"skep/appliance/imagehost"
	"skep/exec/images"
	"skep/exec/room"
	"skep/store"
	"skep/store/storetest"
)

// shelf is a node's unused images, and the leader's verdicts on them.
type shelf struct {
	all      []images.Unused
	verdicts map[digest.Digest]imagehost.Verdict
	away     error
	blocked  error
	keep     bool
	removed  []string
}

func (s *shelf) Unused() []images.Unused { return s.all }
func (s *shelf) Leftovers() int64        { return 0 }
func (s *shelf) CanSweep() error         { return s.blocked }
func (s *shelf) Sweep() (int64, error)   { return 0, nil }

func (s *shelf) Evict(u images.Unused) (bool, error) {
	s.removed = append(s.removed, string(u.ID))
	return true, nil
}

func (s *shelf) spares(ctx context.Context) ([]room.Spare, error) {
	c := imagehost.Collector{Store: s, Keep: func() bool { return s.keep }}
	c.RemoveContainer = func(_ context.Context, id string) error { s.removed = append(s.removed, id); return nil }
	c.Ask = func(_ context.Context, req *imagehost.NeedsRequest) (verdicts []imagehost.Verdict, _ error) {
		for _, image := range req.Images {
			verdicts = append(verdicts, s.verdicts[image.ID])
		}
		return verdicts, s.away
	}
	return c.Spares(ctx)
}

type layers = map[digest.Digest]int64

func TestSpares_OfferNothingThatCannotBeHadAgain(t *testing.T) {
	tag := []string{"app:1"}
	for name, tt := range map[string]struct {
		image   images.Unused
		verdict imagehost.Verdict
		keep    bool
		away    error
		want    string
	}{
		"a build without a tag":  {image: images.Unused{Derived: true}, want: "old build"},
		"with images.keep":       {image: images.Unused{Derived: true}, keep: true},
		"without a leader":       {image: images.Unused{Derived: true}, away: errors.New("no leader")},
		"of the next rollback":   {image: images.Unused{Derived: true}, verdict: imagehost.Verdict{Need: imagehost.Needed, Elsewhere: true}},
		"of an old release":      {image: images.Unused{Derived: true}, verdict: imagehost.Verdict{Need: imagehost.ByOldRelease}, want: "image of an old release"},
		"of an ended task":       {image: images.Unused{Derived: true, Ended: []string{"c"}}, want: "image of an old release"},
		"tagged":                 {image: images.Unused{Derived: true, Tags: tag}, verdict: imagehost.Verdict{Need: imagehost.ByOldRelease}},
		"tagged and copied":      {image: images.Unused{Derived: true, Tags: tag}, verdict: imagehost.Verdict{Elsewhere: true}, want: "pulled image"},
		"tagged and pushed":      {image: images.Unused{Derived: true, Tags: tag, Pushed: true}, want: "pulled image"},
		"pulled":                 {image: images.Unused{Pulled: true, Tags: tag}, want: "pulled image"},
		"loaded, without a tag":  {},
		"loaded, and the origin": {image: images.Unused{Tags: tag}, verdict: imagehost.Verdict{Elsewhere: true}},
	} {
		tt.image.Layers = layers{"own": 1}
		s := &shelf{all: []images.Unused{tt.image}, verdicts: map[digest.Digest]imagehost.Verdict{"": tt.verdict}, keep: tt.keep, away: tt.away}
		spares, err := s.spares(t.Context())
		var got string
		for _, spare := range spares {
			got += spare.Kind.String()
		}
		if got != tt.want || !errors.Is(err, tt.away) {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, tt.want)
		}
	}
}

func TestSpares_CountSharedLayersOnceAndAskAgain(t *testing.T) {
	s := &shelf{verdicts: map[digest.Digest]imagehost.Verdict{}, all: []images.Unused{
		{ID: "ended", Derived: true, Ended: []string{"task"}, Layers: layers{"libraries": 100, "c": 3}},
		{ID: "newer", Derived: true, Used: time.Unix(2, 0), Layers: layers{"libraries": 100, "b": 2}},
		{ID: "older", Derived: true, Used: time.Unix(1, 0), Layers: layers{"base": 1000, "a": 1}},
		{ID: "frees nothing", Derived: true, Layers: layers{"base": 1000}},
		{ID: "loaded", Layers: layers{"base": 1000}},
	}}
	spares, _ := s.spares(t.Context())
	s.verdicts["newer"] = imagehost.Verdict{Need: imagehost.Needed}
	var got string
	for _, spare := range spares {
		got += fmt.Sprintf("%s %d %v; ", spare.Name, spare.Size, spare.Drop(t.Context()))
	}
	if got += strings.Join(s.removed, " "); got != "older 1 <nil>; newer 2 the data is still needed; ended 103 <nil>; older task ended" {
		t.Error(got)
	}
}

func TestSpares_StayAndSayWhyIfTheirRemovalFreesNothing(t *testing.T) {
	s := &shelf{all: []images.Unused{{Pulled: true, Layers: layers{"own": 1}}}, blocked: errors.New("an image cannot be read")}
	spares, _ := s.spares(t.Context())
	if err := spares[0].Drop(t.Context()); !errors.Is(err, s.blocked) || len(s.removed) > 0 {
		t.Errorf("got %v, and %q is removed", err, s.removed)
	}
}

func TestSpares_OfANewLeaderAreWaitedFor(t *testing.T) {
	s := &shelf{
		all:      []images.Unused{{Derived: true, Tags: []string{"app:1"}, Layers: layers{"own": 50 << 20}}},
		verdicts: map[digest.Digest]imagehost.Verdict{"": {Elsewhere: true, NotYet: true}},
	}
	spares, _ := s.spares(t.Context())
	spares = append(spares, room.Spare{Kind: room.EarlierState, Size: 50 << 20})
	if i := room.Next(spares, room.Space{Size: 1 << 30, Free: 140 << 20}, room.Demand{UpTo: room.Mirror}, time.Now()); i >= 0 {
		t.Errorf("the %s is taken", spares[i].Kind)
	}
}

func TestSpares_OfRapidDeploysGoButNotThatOfADeployUnderWay(t *testing.T) {
	for delivered, want := range map[bool]int{true: 0, false: -1} {
		s := &shelf{all: []images.Unused{{
			Derived: true, Tags: []string{"app:1"}, Superseded: true, Delivered: delivered, Used: time.Now(), Layers: layers{"own": 50 << 20},
		}}}
		spares, _ := s.spares(t.Context())
		build := room.Demand{Free: 170 << 20, UpTo: room.EarlierState}
		if got := room.Next(spares, room.Space{Size: 1 << 30, Free: 140 << 20}, build, time.Now()); got != want {
			t.Errorf("delivered: %t; the plan takes spare %d, want %d", delivered, got, want)
		}
	}
}

func TestJudge_KeepsWhatServicesNameAndTheLastCopy(t *testing.T) {
	id, target, manifest := digest.FromString("config"), digest.FromString("index"), digest.FromString("manifest")
	spec := func(image string) *swarm.ServiceSpec {
		return &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	}
	needed := imagehost.Verdict{Need: imagehost.Needed}
	for _, tt := range []struct {
		now, previous string
		copied        bool
		want          imagehost.Verdict
	}{
		{now: "other"},
		{now: "app@" + digest.FromString("newer").String()},
		{now: "app", want: needed},
		{now: "renamed:1@" + target.String(), want: needed},
		{now: "app@" + manifest.String(), want: needed},
		{now: id.Encoded()[:12], want: needed},
		{now: "other", previous: "app:latest@" + target.String(), want: needed},
		{now: "other", copied: true, want: imagehost.Verdict{Elsewhere: true}},
		{now: "app", copied: true, want: needed},
	} {
		s := storetest.New(t).Write(t, func(tx *store.Tx) {
			now := spec(tt.now)
			now.Name = "app"
			if svc := store.CreateService(tx, *now, nil); tt.previous != "" {
				svc.PreviousSpec = spec(tt.previous)
			}
		})
		req := imagehost.GCRequest{
			ID: id, Targets: []digest.Digest{target}, Manifests: []digest.Digest{manifest},
			Tags: []string{"docker.io/library/app:latest"},
		}
		got := imagehost.Judge(s, stackstate.NeededSpecs, &imagehost.NeedsRequest{Images: []imagehost.GCRequest{req}}, func(digest.Digest, []string) bool { return tt.copied })
		if got[0] != tt.want {
			t.Errorf("%+v: got %+v", tt, got[0])
		}
	}
}
