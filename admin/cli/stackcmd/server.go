package stackcmd

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/api"
	"skep/admin/stack"
	"skep/admin/volumeview"
	"skep/store/object"
)

// labelsLevel is the format level of the nodes that obey the labels of package composefile.
const labelsLevel = 3

// target is the server that a command talks to.
type target struct {
	docker command.Cli
	// levels are zero if it is not Skep.
	levels object.FormatStatus
}

func askServer(ctx context.Context, docker command.Cli) (target, error) {
	s := target{docker: docker}
	if err := api.Get(ctx, docker.Client(), "/skep/format", &s.levels); !errors.Is(err, api.ErrNoRoute) {
		return s, err
	}
	return s, nil
}

func (s target) hasNodeBelow(level object.Format) bool {
	return slices.ContainsFunc(s.levels.Nodes, func(n object.NodeFormat) bool { return n.Level < level })
}

func (s target) ignoresLabels() bool {
	return s.levels.Highest < labelsLevel || s.levels.Level < labelsLevel && s.hasNodeBelow(labelsLevel)
}

func (s target) runsAsCompose() bool { return s.levels.Highest >= stack.ComposeLevel }

func ofStack(name string) client.Filters { return client.Filters{}.Add("label", stack.Label+"="+name) }

// swarmOf returns what the reader of a stack's files has to know.
func (s target) swarmOf(ctx context.Context, name string) (*stack.Swarm, error) {
	list, err := s.docker.Client().ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(name)})
	known := &stack.Swarm{Services: map[string]swarm.ServiceSpec{}, UpToDate: !s.hasNodeBelow(stack.ComposeLevel)}
	known.HasVolume = func(name string) (ofSwarm, local bool) {
		var holders volumeview.Holders
		_ = api.Get(ctx, s.docker.Client(), api.Query(volumeview.HoldersPath, "name", name), &holders) // the swarm refuses a wrong guess
		return api.Get(ctx, s.docker.Client(), "/skep/volumes/"+url.PathEscape(name), new(volumeview.Volume)) == nil, len(holders.Nodes[name]) > 0
	}
	for _, service := range list.Items {
		known.Services[service.Spec.Name] = service.Spec
	}
	return known, err
}

// imageVolumes returns the paths that an image declares. With login, the server gets the user's for its registry.
func (s target) imageVolumes(ctx context.Context, image string, login bool) (paths []string, err error) {
	header := http.Header{}
	if login {
		token, unread := command.RetrieveAuthTokenFromImage(s.docker.ConfigFile(), image)
		if unread != nil {
			return nil, unread
		}
		header.Set(registry.AuthHeader, token)
	}
	resp, err := api.RequestWith(ctx, s.docker.Client(), http.MethodGet, api.Query(stack.ImageVolumesPath, "image", image), header, http.NoBody)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	err = json.NewDecoder(resp.Body).Decode(&paths)
	return paths, err
}
