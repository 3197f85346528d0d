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

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// errNotSkep is the error for a server such as Docker's.
var errNotSkep = errors.New("the server is not a Skep node")

// target is the Skep server that a command talks to.
type target struct {
	docker command.Cli
	// allowEmpty is --allow-empty: services may be deployed although they would no longer find their present data.
	allowEmpty bool
	// copy has the flags for a copy of another stack.
	copy api.CopyOptions
	// unbuilt are the images that a deploy would build, and that a preview therefore does not look up.
	unbuilt []string
}

// askServer returns the server if it is a manager of Skep. The error is [errNotSkep] if it lacks Skep's routes.
func askServer(ctx context.Context, docker command.Cli) (target, error) {
	err := apiclient.Call(ctx, docker.Client(), http.MethodGet, "/skep/format", nil)
	if errors.Is(err, apiclient.ErrNoRoute) {
		err = errNotSkep
	}
	return target{docker: docker}, err
}

func ofStack(name string) client.Filters {
	return client.Filters{}.Add("label", api.StackLabel+"="+name)
}

// swarmOf returns the facts about the swarm that package compose needs to translate a stack: the stack's deployed
// services, and a function that looks volumes up.
func (s target) swarmOf(ctx context.Context, name string) (*api.StackSwarm, error) {
	list, err := s.docker.Client().ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(name)})
	known := &api.StackSwarm{Services: map[string]swarm.ServiceSpec{}}
	known.LastFile = func() string {
		var file api.StackFile
		_ = apiclient.Get(ctx, s.docker.Client(), route(name, "file"), &file) // not every stack has one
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
	if err != nil {
		return known, err
	}
	return known, apiclient.Get(ctx, s.docker.Client(), route(name, "decisions"), &known.Decided)
}

// imageVolumes returns the paths that an image declares with VOLUME. If login is set, the request includes the
// user's credentials for the image's registry.
func (s target) imageVolumes(ctx context.Context, image string, login bool) (paths []string, err error) {
	if slices.Contains(s.unbuilt, image) {
		return nil, errors.New("the image has not been built yet")
	}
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
