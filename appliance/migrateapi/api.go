// Package migrateapi is the node's side of 'skep migrate'. It inspects the Docker daemon on the node's
// machine, and copies volumes between Docker and Skep. If Docker is on another machine, [Main] runs there
// in a helper container, and the client relays the data between the helper and the node.
//
// A request names a volume, never a path. No step overwrites data: a copy is made in a directory
// that nothing mounts, and is then moved into place by one rename. The client decides the order of the steps.
package migrateapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"sync"

	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"

	"skep/admin"
	"skep/admin/api"
	"skep/exec/volumes"
)

// DockerHost is where a machine's Docker daemon listens.
const DockerHost = "unix:///var/run/docker.sock"

// API serves the routes.
type API struct {
	// Docker is the address of the Docker daemon.
	Docker string
	// Dir holds the copies that are not volumes yet.
	Dir     string
	Volumes *volumes.Store
	// Containers lists all containers of the node.
	Containers func(context.Context) ([]container.Summary, error)
	// Inspect describes one of them.
	Inspect func(ctx context.Context, id string) (container.InspectResponse, error)
	// Firewall returns the text for [api.MigrateSurvey.Firewall].
	Firewall func(context.Context) (string, error)
	Pull     func(ctx context.Context, ref, platform string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error

	// mu lets one step on volumes run at a time. The step of a client that was killed may still be running.
	mu sync.Mutex
	// probing lets one probe run at a time, because all stand-ins have the same address.
	probing sync.Mutex
	// feeds has the *io.PipeWriter of each copy from or to another machine, by the name that its client chose.
	feeds sync.Map
}

// Routes returns the routes.
func (a *API) Routes() []api.Route {
	return []api.Route{
		{Pattern: "GET " + api.MigrateSurveyPath, Role: admin.Admin, Callers: api.TrustedCallers, Handle: a.serveSurvey},
		{Pattern: "GET " + api.MigrateImagePath, Role: admin.Admin, Callers: api.TrustedCallers, Audited: true, Handle: a.serveImage},
		{Pattern: "POST " + api.MigrateStepPath, Role: admin.Admin, Callers: api.TrustedCallers, Audited: true, Handle: a.serveStep},
		{Pattern: "POST " + api.MigrateCopyPath, Role: admin.Admin, Callers: api.TrustedCallers, Audited: true, Handle: a.serveCopy},
		{Pattern: "POST " + api.MigrateFeedPath, Role: admin.Admin, Callers: api.TrustedCallers, Audited: true, Stream: true, Handle: a.serveFeed},
		{Pattern: "POST " + api.MigrateProbePath, Role: admin.Admin, Callers: api.TrustedCallers, Audited: true, Handle: a.serveProbe},
	}
}

// begin sends the header of a reply before the slow work. A manager that relays the request waits only
// a limited time for the header.
func begin(w http.ResponseWriter, contentType string) error {
	w.Header().Set("Content-Type", contentType)
	return http.NewResponseController(w).Flush()
}

func (a *API) serveSurvey(w http.ResponseWriter, r *http.Request) error {
	own, err := a.Containers(r.Context())
	if err != nil {
		return err
	}
	s := api.MigrateSurvey{Skep: api.ActiveContainers(own)}
	if r.URL.Query().Has("firewall") {
		// If the firewall cannot be tried, the checks after the move still find what it blocks.
		s.Firewall, _ = a.Firewall(r.Context())
	}
	if err = begin(w, "application/json"); err != nil {
		return err
	}
	if err = a.surveyOwn(r.Context(), &s, r.URL.Query()["volume"]); err == nil && !r.URL.Query().Has("remote") {
		err = a.surveyDocker(r.Context(), &s)
	}
	if err != nil {
		// Without Docker's ID, the command does not take the node for one that can work on that machine.
		s.DockerNode = ""
		s.DockerError = err.Error()
	}
	return json.NewEncoder(w).Encode(s)
}

func (a *API) serveImage(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	d, err := connect(ctx, a.Docker)
	if err != nil {
		return err
	}
	defer d.close()
	image, err := d.ImageInspect(ctx, r.URL.Query().Get("image"))
	if err != nil {
		return err
	}
	if err = begin(w, "application/x-tar"); err != nil {
		return err
	}
	archive, err := d.ImageSave(ctx, []string{image.ID})
	if err != nil {
		return err
	}
	defer func() { _ = archive.Close() }()
	_, err = io.Copy(w, archive)
	return err
}

func (a *API) serveStep(w http.ResponseWriter, r *http.Request) error {
	step, err := api.Decode[api.MigrateStep](r)
	if err != nil {
		return err
	}
	if err = begin(w, "application/json"); err != nil {
		return err
	}
	result, err := a.do(r.Context(), step, nil)
	return json.NewEncoder(w).Encode(withError(result, err))
}

// do does a step. peer leads to the helper, in a copy from or to another machine.
func (a *API) do(ctx context.Context, step api.MigrateStep, peer io.ReadWriter) (result api.MigrateResult, err error) {
	if step.Action == api.MigratePull {
		return result, a.pull(ctx, step)
	}
	if step.Action == api.MigrateReport {
		return result, a.report(step.Unfinished)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	// Both names become parts of paths, so they must not lead out of a directory.
	validRound := step.Round != "" && volumes.ValidName(api.KeptVolume(step.Volume, step.Round))
	if !volumes.ValidName(step.Volume) || !validRound {
		return result, fmt.Errorf("invalid volume %.300q or migration round %.30q: expected a volume name, and a round ID of letters or digits", step.Volume, step.Round)
	}
	copies := step.Action == api.MigrateCopyIn || step.Action == api.MigrateCopyOut
	needsPeer := copies && step.Remote
	if needsPeer != (peer != nil) {
		return result, errors.New("invalid migration request: copies between machines, and no other steps, must be sent to " + api.MigrateCopyPath)
	}
	if step.Remote {
		return (&job{API: a, MigrateStep: step, peer: peer}).run(ctx)
	}
	d, err := connect(ctx, a.Docker)
	if err != nil {
		return result, err
	}
	defer d.close()
	if d.node != step.DockerNode {
		// Another machine may have a volume of the same name, with other data.
		return result, fmt.Errorf("this machine is node %s of Docker's swarm, not %.30q", d.node, step.DockerNode)
	}
	return (&job{API: a, MigrateStep: step, docker: d}).run(ctx)
}

func (a *API) pull(ctx context.Context, step api.MigrateStep) (err error) {
	var auth *registry.AuthConfig
	if step.Login != "" {
		if auth, err = authconfig.Decode(step.Login); err != nil {
			return fmt.Errorf("read the registry login: %w", err)
		}
	}
	return a.Pull(ctx, step.Image, "", auth, func(jsonstream.Message) {})
}

// job is a step for one volume.
type job struct {
	*API
	api.MigrateStep
	// docker is nil if Docker is on another machine. peer is set only for a copy from or to such a machine.
	docker *dockerd
	peer   io.ReadWriter
}

func (j *job) run(ctx context.Context) (result api.MigrateResult, err error) {
	switch j.Action {
	case api.MigrateCopyIn:
		return j.copyIn(ctx)
	case api.MigratePlace:
		return result, j.place(ctx)
	case api.MigrateCopyOut:
		return j.copyOut(ctx)
	case api.MigrateSwap:
		return result, j.swap(ctx)
	case api.MigrateDrop:
		return result, j.drop(ctx)
	case api.MigrateWritten:
		result.Written, err = j.written(ctx)
		return result, err
	case api.MigrateDiscard:
		return result, removeTree(filepath.Dir(j.staged(j.Volume)))
	default:
		return result, fmt.Errorf("unknown migration action %.30q: update this node", j.Action)
	}
}
