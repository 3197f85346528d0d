package pool

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"

	"skep/admin"
	"skep/admin/engine"
	"skep/admin/engine/poolapi"
	"skep/exec/imagetag"
)

type pulledImages struct {
	noImages
	refs chan string
}

func (i pulledImages) Pull(_ context.Context, ref, _ string, _ *registry.AuthConfig, _ func(jsonstream.Message)) error {
	i.refs <- ref
	return nil
}

func TestReschedule_PullsATagThatTheNodeHasAlready(t *testing.T) {
	for away, want := range map[error][]string{nil: {"registry.test/web:latest"}, errors.New("no answer"): nil} {
		images := pulledImages{refs: make(chan string, 4)}
		p, _ := newPool(t, "", func(c *engine.Config) {
			c.Images = images
			c.ResolveImage = func(context.Context, string, *registry.AuthConfig) (imagetag.Resolution, error) {
				return imagetag.Resolution{Source: imagetag.Registry}, away
			}
		})
		ctx := asRescheduler(t.Context(), admin.Operator)
		rec := &poolapi.Record{ID: "id", Name: "moved", Request: []byte(`{"Image":"registry.test/web"}`), Minor: 44, Role: "operator", Current: at("gone", "x")}
		err := p.apply(ctx, nil, rec, step{replace: true}, func() (poolapi.View, error) { return p.nodes.Survey(ctx, nil) })
		var got []string
		for len(images.refs) > 0 {
			got = append(got, <-images.refs)
		}
		if err != nil || rec.Current != at("a", "5678") || !slices.Equal(got, want) {
			t.Errorf("registry %v: pulled %q, made %+v, %v", away, got, rec.Current, err)
		}
	}
}
