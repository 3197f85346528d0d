package runspec

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/container"

	"skep/store/errkind"
)

// Merge completes the request with the settings of the image.
func Merge(req container.Config, img dockerspec.DockerOCIImageConfig) (container.Config, error) {
	c := req
	c.User = cmp.Or(c.User, img.User)
	if c.WorkingDir == "" {
		c.WorkingDir = img.WorkingDir
	} else {
		c.WorkingDir = path.Clean(c.WorkingDir)
	}
	c.StopSignal = cmp.Or(c.StopSignal, img.StopSignal)
	if len(c.Shell) == 0 {
		c.Shell = img.Shell
	}
	c.Env = mergeEnv(img.Env, req.Env)
	for _, e := range req.Env {
		if !strings.Contains(e, "=") {
			c.Env = append(c.Env, e) // removes a default variable, too
		}
	}
	c.Labels = overlay(img.Labels, req.Labels)
	c.Volumes = overlay(imageVolumes(img.Volumes), req.Volumes)
	ports, err := imagePorts(img.ExposedPorts)
	if err != nil {
		return c, err
	}
	c.ExposedPorts = overlay(ports, req.ExposedPorts)
	c.Healthcheck = mergeHealth(req.Healthcheck, img.Healthcheck)
	// A new entrypoint does not get the image's command.
	if len(c.Entrypoint) == 0 {
		if len(c.Cmd) == 0 {
			c.Cmd = img.Cmd
		}
		if c.Entrypoint == nil {
			c.Entrypoint = img.Entrypoint
		}
	}
	if len(c.Entrypoint) == 1 && c.Entrypoint[0] == "" {
		c.Entrypoint = nil
	}
	if len(c.Entrypoint)+len(c.Cmd) == 0 {
		return c, errkind.Errorf(errdefs.ErrInvalidArgument, "no command specified")
	}
	return c, nil
}

// Command returns the container's whole command line.
func Command(c *container.Config) []string {
	return append(slices.Clone(c.Entrypoint), c.Cmd...)
}

func overlay[M ~map[K]V, K comparable, V any](under, over M) M {
	if len(under) == 0 {
		return maps.Clone(over)
	}
	out := maps.Clone(under)
	maps.Copy(out, over)
	return out
}

func mergeHealth(req, img *container.HealthConfig) *container.HealthConfig {
	if req == nil || img == nil {
		return cmp.Or(req, img)
	}
	h := *req
	if len(h.Test) == 0 {
		h.Test = img.Test
	}
	h.Interval = cmp.Or(h.Interval, img.Interval)
	h.Timeout = cmp.Or(h.Timeout, img.Timeout)
	h.StartPeriod = cmp.Or(h.StartPeriod, img.StartPeriod)
	h.StartInterval = cmp.Or(h.StartInterval, img.StartInterval)
	h.Retries = cmp.Or(h.Retries, img.Retries)
	return &h
}

// mergeEnv keeps the order of under and appends new variables. An entry of over without "="
// removes its variable.
func mergeEnv(under, over []string) []string {
	out, removed := slices.Clone(under), map[int]bool{}
	places := map[string][]int{} // in out, by name; under may have a name twice
	for i, e := range under {
		if name, _, set := strings.Cut(e, "="); set {
			places[name] = append(places[name], i)
		}
	}
	for _, e := range over {
		name, _, set := strings.Cut(e, "=")
		switch at := places[name]; {
		case !set && len(at) > 0:
			removed[at[0]], places[name] = true, at[1:]
		case set && len(at) > 0:
			out[at[0]] = e
		case set:
			places[name] = []int{len(out)}
			out = append(out, e)
		}
	}
	kept := out[:0]
	for i, e := range out {
		if !removed[i] {
			kept = append(kept, e)
		}
	}
	return kept
}
