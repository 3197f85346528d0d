package stackcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/object"
)

// The stack commands work with Docker and with every version of Skep, so they first find out what the server
// supports. Skep expresses that in format levels: Highest is the level that the server's version supports, Level is
// the one that the swarm uses now, and each node reports its own highest. The swarm raises its level when a feature
// needs that and the nodes support it.

// labelsLevel is the format level from which nodes support Skep's labels for Compose keys that a stack file cannot
// express. Package compose sets those labels.
const labelsLevel = 3

// target is the server that a command talks to.
type target struct {
	docker command.Cli
	// levels are zero if it is not Skep.
	levels object.FormatStatus
	// allowEmpty is --allow-empty: services may be deployed although they would no longer find their present data.
	allowEmpty bool
}

// askServer asks the server for its format levels. Docker does not have the route, which is not an error.
func askServer(ctx context.Context, docker command.Cli) (target, error) {
	s := target{docker: docker}
	if err := apiclient.Get(ctx, docker.Client(), "/skep/format", &s.levels); !errors.Is(err, apiclient.ErrNoRoute) {
		return s, err
	}
	return s, nil
}

func (s target) hasNodeBelow(level object.Format) bool {
	return slices.ContainsFunc(s.levels.Nodes, func(n object.NodeFormat) bool { return n.Level < level })
}

// ignoresLabels reports whether the swarm would ignore those labels: the server is too old, or the swarm is below
// labelsLevel and cannot rise because of an older node.
func (s target) ignoresLabels() bool {
	heldBack := s.levels.Level < labelsLevel && s.hasNodeBelow(labelsLevel)
	return s.levels.Highest < labelsLevel || heldBack
}

// runsAsCompose reports whether the server can give services the behaviour that they have under Compose.
func (s target) runsAsCompose() bool { return s.levels.Highest >= api.ComposeLevel }

// acceptsWholeRelease reports whether the server accepts a release's networks, secrets and configs in the same request
// as its services.
func (s target) acceptsWholeRelease() bool { return s.levels.Highest >= api.DecisionsLevel }

// checkAtomic refuses --atomic for a swarm that cannot store the release to go back to.
func (s target) checkAtomic(atomic bool) error {
	isBehind := func(n object.NodeFormat) bool { return n.Role == swarm.NodeRoleManager && n.Level < api.ReleaseLevel }
	if atomic && (s.levels.Highest < api.ReleaseLevel || slices.ContainsFunc(s.levels.Nodes, isBehind)) {
		return fmt.Errorf("--atomic needs managers that store releases (format level %d): update Skep on them, or omit the option", api.ReleaseLevel)
	}
	return nil
}

func ofStack(name string) client.Filters {
	return client.Filters{}.Add("label", api.StackLabel+"="+name)
}

// swarmOf returns the facts about the swarm that package compose needs to translate a stack: the stack's deployed
// services, and a function that looks volumes up.
func (s target) swarmOf(ctx context.Context, name string) (*api.StackSwarm, error) {
	list, err := s.docker.Client().ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(name)})
	known := &api.StackSwarm{Services: map[string]swarm.ServiceSpec{}, UpToDate: !s.hasNodeBelow(api.ComposeLevel)}
	known.LastFile = func() string {
		var file api.StackFile
		_ = apiclient.Get(ctx, s.docker.Client(), route(name, "file"), &file) // not every server keeps one
		return file.Compose
	}
	known.HasVolume = func(name string) (ofSwarm, local bool) {
		var holders api.VolumeHolders
		_ = apiclient.Get(ctx, s.docker.Client(), apiclient.Query(api.VolumeHoldersPath, "name", name), &holders) // the swarm refuses a wrong guess
		ofSwarm = apiclient.Get(ctx, s.docker.Client(), "/skep/volumes/"+url.PathEscape(name), new(api.Volume)) == nil
		local = len(holders.Nodes[name]) > 0
		return ofSwarm, local
	}
	for _, service := range list.Items {
		known.Services[service.Spec.Name] = service.Spec
	}
	if err != nil || s.levels.Highest < api.DecisionsLevel {
		known.Decided = api.DecisionsOf(known.Services)
		return known, err
	}
	return known, apiclient.Get(ctx, s.docker.Client(), route(name, "decisions"), &known.Decided)
}

// imageVolumes returns the paths that an image declares with VOLUME. If login is set, the request includes the
// user's credentials for the image's registry.
func (s target) imageVolumes(ctx context.Context, image string, login bool) (paths []string, err error) {
	header := http.Header{}
	if login {
		token, err := command.RetrieveAuthTokenFromImage(s.docker.ConfigFile(), image)
		if err != nil {
			return nil, err
		}
		header.Set(registry.AuthHeader, token)
	}
	resp, err := apiclient.RequestWith(ctx, s.docker.Client(), http.MethodGet, apiclient.Query(api.ImageVolumesPath, "image", image), header, http.NoBody)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	err = json.NewDecoder(resp.Body).Decode(&paths)
	return paths, err
}
