package hostapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/httpapi"
)

// statsInterval is the time between two samples.
const statsInterval = time.Second

// containerStats sends a sample each second, with the CPU counters of the one
// before, from which clients compute percentages. A single reply takes two
// samples, unless the client wants it at once.
func (a *ContainerAPI) containerStats(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	streaming := httpapi.FlagOr(r, "stream", true)
	atOnce := httpapi.Flag(r, "one-shot") && httpapi.Minor(r) >= 41
	if streaming && atOnce {
		return httpapi.Invalid("cannot have stream=true and one-shot=true")
	}
	c, err := a.Containers.Inspect(ctx, r.PathValue("id"), false)
	if err != nil {
		return err
	}
	last, err := a.sample(ctx, c)
	if err != nil {
		return err
	}
	if !streaming {
		running := c.State != nil && c.State.Running
		if running && !atOnce {
			if last, err = a.nextSample(ctx, c, last); err != nil {
				return err
			}
		}
		return httpapi.WriteJSON(w, http.StatusOK, last)
	}
	flush, err := httpapi.Flushed(w, "application/json")
	if err != nil {
		return err
	}
	for out := json.NewEncoder(w); ; {
		if err = out.Encode(last); err != nil {
			return err
		}
		if err = flush(); err != nil {
			return err
		}
		last, err = a.nextSample(ctx, c, last)
		if err != nil {
			return unlessGone(err)
		}
	}
}

// unlessGone returns err, or nil if the container was removed or the client left:
// the stream then just ends.
func unlessGone(err error) error {
	if errors.Is(err, errdefs.ErrNotFound) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func (a *ContainerAPI) nextSample(ctx context.Context, c container.InspectResponse, last container.StatsResponse) (container.StatsResponse, error) {
	select {
	case <-ctx.Done():
		return last, ctx.Err()
	case <-time.After(statsInterval):
	}
	s, err := a.sample(ctx, c)
	if !last.Read.IsZero() {
		s.PreRead, s.PreCPUStats = last.Read, last.CPUStats
	}
	return s, err
}

// sample returns only the ID and name if the container does not run.
func (a *ContainerAPI) sample(ctx context.Context, c container.InspectResponse) (container.StatsResponse, error) {
	s, err := a.Containers.Stats(ctx, c.ID)
	if errors.Is(err, errdefs.ErrConflict) {
		s, err = container.StatsResponse{}, nil
	}
	s.ID, s.Name = c.ID, c.Name
	return s, err
}
