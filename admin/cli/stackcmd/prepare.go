package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/folders"
	"skep/admin/compose"
	"skep/admin/mounts"
	"skep/admin/release"
)

// A deploy should fail before it changes the swarm, if it fails at all. It therefore begins with three
// steps that change nothing: prepare reads the Compose files, convert turns them into Docker's objects,
// and check asks the server whether it would accept those.

// prepared is a Compose project that has been read and adapted for one server.
type prepared struct {
	compose.Project
	server   target
	checkout mounts.Checkout
	// folders says which local files and folders become secrets or volumes, since the nodes cannot
	// read the user's disk.
	folders *folders.Plan
	// checkedSteps is the plan that [prepared.check] returned. The upload skips the secrets and configs
	// that this plan leaves unchanged.
	checkedSteps []api.StackStep
	// converted caches the result of [prepared.convert]. It is nil until that has succeeded.
	converted *conversion
}

// conversion is a project in the two forms that the server needs.
type conversion struct {
	// request asks the server for a plan.
	request api.StackRequest
	// objects are the Docker objects that the deploy creates or updates.
	objects api.StackObjects
}

// imageLookup says whether the server is asked which volumes the images declare with VOLUME.
type imageLookup int

const (
	// skipImages does not ask, for example because the images have not been built yet.
	skipImages imageLookup = iota
	// inspectImages asks without sending credentials.
	inspectImages
	// inspectImagesWithLogin also sends the user's login for each image's registry.
	inspectImagesWithLogin
)

// load reads the Compose files. It also returns the stack's current services and decisions.
func (s target) load(ctx context.Context, o compose.Options, lookup imageLookup) (project compose.Project, known *api.StackSwarm, err error) {
	if known, err = s.swarmOf(ctx, o.Stack); err != nil {
		return project, nil, err
	}
	if lookup != skipImages {
		withLogin := lookup == inspectImagesWithLogin
		known.ImageVolumes = func(image string) ([]string, error) { return s.imageVolumes(ctx, image, withLogin) }
	}
	o.Swarm = known
	if project, err = compose.Load(o); err == nil && project.Specification {
		keepExecutable(&project, known.Services)
	}
	return project, known, err
}

// prepare loads the project, and rewrites its mounts of local paths so that they work on nodes that do
// not have the project's folder.
func (s target) prepare(ctx context.Context, o compose.Options, lookup imageLookup) (*prepared, error) {
	project, known, err := s.load(ctx, o, lookup)
	if err != nil {
		return nil, err
	}
	p := &prepared{
		Project:  project,
		server:   s,
		checkout: checkoutOf(o),
	}
	local := folders.Project{
		Project:    &p.Project, // folders.Prepare changes it in place
		Checkout:   p.checkout,
		Known:      known,
		AllowEmpty: s.allowEmpty,
	}
	p.folders, err = folders.Prepare(ctx, s.docker.Client(), local)
	if err != nil {
		return nil, err
	}
	p.Warnings = append(p.Warnings, p.hostAccessWarnings(known.Services)...)
	if o.Activate != "" { // a command that runs once changes no service
		return p, nil
	}
	return p, p.checkSupplied(ctx, known.Services)
}

func checkoutOf(o compose.Options) mounts.Checkout {
	c := mounts.Checkout{Dir: o.Dir, Home: o.Variables["HOME"]}
	if name := o.Files[0].Name; name != stdinName {
		c.File = filepath.Join(o.Dir, filepath.Base(name))
	}
	return c
}

// request builds the request for a plan. A node can read neither the user's disk nor their environment.
// The request therefore has a single Compose file with all variables resolved, and the contents of the
// secrets and configs that this file refers to.
func (p *prepared) request() (api.StackRequest, error) {
	// The code below changes secrets and configs, so it works on copies.
	config := *p.Config
	config.Secrets = maps.Clone(config.Secrets)
	config.Configs = maps.Clone(config.Configs)
	inline := maps.Clone(p.Inline)

	// The secrets that carry the project's folders are too large for a plan. Their names already identify
	// their contents, so each gets its name as a placeholder for its data.
	for _, name := range p.folders.Unsent() {
		config.Secrets[name] = types.SecretConfig{Name: name, File: name}
		inline[name] = []byte(name)
	}

	req := api.StackRequest{
		Files:      map[string][]byte{},
		Translated: true,
		Unset:      p.Unset,
		KeepImages: p.KeepImages, PullImages: p.PullImages,
		Inactive: p.Inactive, Copy: p.copyOptions(),
	}
	// attach adds the data of a secret or config to the request, and replaces its local path with the
	// name that the data has there.
	attach := func(_ string, payload *types.FileObjectConfig) (err error) {
		data, isInline := inline[payload.File]
		if !isInline {
			data, err = readFile(payload.File, false)
		}
		payload.File = fmt.Sprint("file", len(req.Files))
		req.Files[payload.File] = data
		return err
	}
	if err := eachPayload(&config, attach); err != nil {
		return req, err
	}
	text, err := compose.Print(&config)
	req.Compose = string(text)
	return req, err
}

// convert turns the project into Docker's objects, with the code that the server uses for its plan. The
// result is cached, so a file that changes after the check does not change what is deployed.
func (p *prepared) convert(ctx context.Context) (*conversion, error) {
	if p.converted != nil {
		return p.converted, nil
	}
	req, err := p.request()
	if err != nil {
		return nil, err
	}
	objects, err := compose.ReadObjects(ctx, p.Name, req)
	if err != nil {
		return nil, err
	}
	// The placeholders must not be created. [folders.Plan.Send] creates these secrets with their real data.
	placeholders := p.folders.Unsent()
	isPlaceholder := func(s swarm.SecretSpec) bool { return slices.Contains(placeholders, s.Name) }
	objects.Secrets = slices.DeleteFunc(objects.Secrets, isPlaceholder)
	if err := release.CheckPayloads(objects); err != nil {
		return nil, err
	}
	p.converted = &conversion{request: req, objects: objects}
	return p.converted, nil
}

// check asks the server for a dry run, so that a deploy is not refused halfway through. It returns the
// server's plan, or the error that one of the steps would cause. The plan is empty if the server cannot
// read the request.
func (p *prepared) check(ctx context.Context, prune bool) (api.StackPlan, error) {
	var plan api.StackPlan
	converted, err := p.convert(ctx)
	if err != nil {
		return plan, fmt.Errorf("nothing is deployed: %w", err)
	}
	req := converted.request
	req.Prune = prune
	req.OnlyCheck = true
	err = apiclient.Post(ctx, p.server.docker.Client(), route(p.Name, "plan"), req, &plan)
	// A server has stricter limits on a Compose file than the client has. If it cannot read the request,
	// the steps may still be valid, so the deploy continues without the check.
	if err != nil && !isUnreadableRequest(err) {
		return plan, fmt.Errorf("nothing is deployed: %w", p.folders.Explain(err))
	}
	return plan, nil
}

// isUnreadableRequest reports whether the server has refused a request because of its syntax or size,
// rather than because of what it asks for.
func isUnreadableRequest(err error) bool {
	serverErr, ok := errors.AsType[*apiclient.ServerError](err)
	return ok && serverErr.Status == http.StatusBadRequest && api.IsUnread(serverErr.Text)
}
