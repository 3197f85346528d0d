package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/migrate/plan"
)

// copyImages sets the image of each service, and brings it to the nodes where the service runs.
func (s *swarms) copyImages(ctx context.Context, st *state, g *plan.Group) error {
	loaded := map[string]string{}
	for i := range g.Services {
		service := &g.Services[i]
		service.Image = service.Spec.TaskTemplate.ContainerSpec.Image
		// A digest names the same image in every registry. A tag may name a newer one than Docker runs.
		if strings.Contains(service.Image, "@") {
			err := s.pull(ctx, st, service)
			if err == nil {
				continue
			}
			s.say("  %v: copying the image from Docker instead", err)
		}
		if err := s.takeImage(ctx, st, service, loaded); err != nil {
			return fmt.Errorf("image of service %s: %w", service.Spec.Name, err)
		}
	}
	return nil
}

func (s *swarms) pull(ctx context.Context, st *state, service *plan.Service) error {
	var g errgroup.Group
	g.SetLimit(parallel)
	for _, node := range slices.Compact(slices.Clone(service.Nodes)) {
		g.Go(func() error {
			_, err := s.step(ctx, st, api.MigrateStep{Action: api.MigratePull, DockerNode: node, Image: service.Image, Login: st.values.Logins[service.ID]})
			return err
		})
	}
	return g.Wait()
}

// takeImage loads the image that Docker runs into Skep's manager, and pins the service to it.
// loaded has Skep's ID for each image of Docker's that is there already.
func (s *swarms) takeImage(ctx context.Context, st *state, service *plan.Service, loaded map[string]string) (err error) {
	source, nodes := sourceOf(st, service)
	for _, node := range nodes { // until one of them gives it
		if loaded[source] == "" {
			loaded[source], err = s.load(ctx, st, node, source)
		}
	}
	if loaded[source] == "" {
		return fmt.Errorf("pull or load %s in Docker first: %w", service.Image, err)
	}
	tag := cmp.Or(tagOf(service.Image), "migrated/"+strings.ToLower(service.ID)+":latest") // nodes share images by name
	if _, err = s.skep.ImageTag(ctx, client.ImageTagOptions{Source: loaded[source], Target: tag}); err != nil {
		return err
	}
	// Unlike Docker, Skep answers with a tag that was made on the manager, and not with the registry's.
	found, err := s.skep.DistributionInspect(ctx, tag, client.DistributionInspectOptions{EncodedRegistryAuth: st.values.Logins[service.ID]})
	if err != nil {
		return err
	}
	service.Image = tag + "@" + found.Descriptor.Digest.String()
	return s.pull(ctx, st, service)
}

// tagOf returns an image's name with a tag and without a digest. It is empty for an ID.
func tagOf(image string) string {
	name, _, _ := strings.Cut(image, "@")
	ref, _ := reference.ParseAnyReference(name)
	named, ok := ref.(reference.Named)
	if !ok {
		return ""
	}
	return reference.FamiliarString(reference.TagNameOnly(named))
}

// sourceOf returns the image that a service runs in Docker, which its tag may no longer name, and
// Docker's nodes that may have it.
func sourceOf(st *state, service *plan.Service) (image string, nodes []string) {
	for _, n := range st.Docker.Nodes {
		m := st.Skep.Machines[n.ID]
		for _, c := range m.Docker {
			if c.Service == service.Spec.Name {
				return c.ImageID, []string{n.ID}
			}
		}
		nodes = append(nodes, n.ID)
	}
	return service.Image, nodes
}

// save returns an image of a node of Docker as an archive without tags.
func (s *swarms) save(ctx context.Context, st *state, node, image string) (io.ReadCloser, error) {
	if d, ok := s.far[node]; ok {
		return d.Save(ctx, image)
	}
	path := apiclient.Query(api.MigrateImagePath, "node", st.Skep.Machines[node].Node.ID, "image", image)
	reply, err := apiclient.Request(ctx, s.skep, http.MethodGet, path, http.NoBody)
	if err != nil {
		return nil, err
	}
	return reply.Body, nil
}

// load returns the ID that an image of a node of Docker has in Skep's manager.
func (s *swarms) load(ctx context.Context, st *state, node, image string) (id string, err error) {
	archive, err := s.save(ctx, st, node, image)
	if err != nil {
		return "", err
	}
	defer func() { _ = archive.Close() }()
	reply, err := s.skep.ImageLoad(ctx, archive, client.ImageLoadWithQuiet(true))
	if err != nil {
		return "", err
	}
	defer func() { _ = reply.Close() }()
	return loadedID(reply)
}

func loadedID(reply io.Reader) (string, error) {
	for d := json.NewDecoder(reply); ; {
		var m jsonstream.Message
		if err := d.Decode(&m); err != nil {
			return "", fmt.Errorf("load the image: %w", err)
		}
		if m.Error != nil {
			return "", errors.New(m.Error.Message)
		}
		if id, ok := strings.CutPrefix(m.Stream, "Loaded image ID: "); ok {
			return strings.TrimSpace(id), nil
		}
	}
}
