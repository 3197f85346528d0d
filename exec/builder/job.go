package builder

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/exec/buildspec"
	"skep/exec/images"
	"skep/exec/room"
	"skep/exec/rootfs"
)

// job is one build.
type job struct {
	*Builder
	req      buildspec.Build
	progress func(buildspec.Event)
	work     *images.Workspace
	meter    room.Meter
	dir      string // removed at the end
	context  *files
	contexts namedContexts
	secrets  map[string][]byte // by ID; they are never written to the disk unsealed
	plan     *plan
	period   *period

	built     map[int]*stage           // nil while a stage is being built
	opened    map[string]*images.Draft // by the name in the Dockerfile
	cacheFrom []*images.Draft
	running   *images.Draft   // of [buildspec.Deploy.Running], or nil
	declared  map[string]bool // the names of ARG in the stages so far
	used      uses            // by the instructions so far
	// step counts the instructions; instruction is the current one, without values of variables.
	step        int
	instruction string
	dockerfile  []byte
	mounts      mountUses
}

// Build builds an image and returns its ID. It reads the whole request before it reports any
// progress. The error of a RUN that failed is a [taskerr.ExitError].
func (b *Builder) Build(ctx context.Context, req buildspec.Build, progress func(buildspec.Event)) (id string, err error) {
	if err = checkPlatform(req.Platform); err != nil {
		return "", err
	}
	j := &job{
		Builder: b, req: req, progress: progress, work: b.cfg.Images.Workspace(),
		built: map[int]*stage{}, opened: map[string]*images.Draft{}, declared: map[string]bool{},
		context: &files{}, contexts: namedContexts{}, secrets: map[string][]byte{}, used: newUses(),
		period: b.cache.beginPeriod(req.Deploy.ID),
		mounts: mountUses{large: map[string]*record{}, steps: map[string][]time.Time{}},
	}
	j.work.Builds = true
	j.work.Deploys = req.ByDeploy
	j.meter = b.cfg.Room.Meter(ctx, b.cfg.Dir)
	b.running.Store(j, time.Now())
	defer b.running.Delete(j)
	defer b.cache.endPeriod(j.period)
	defer j.close(ctx)
	if err = j.prepare(ctx); err != nil {
		return "", err
	}
	defer j.warnOfUnusedInputs()
	if j.plan.wantsChecks {
		j.warn("the '# check' directive has no effect: the node's builder does not run build checks. %s", buildspec.UseBuildKit)
	}
	last, err := j.buildStages(ctx)
	if j.mounts.needsRefill {
		j.warn("a cache mount was emptied after earlier steps had filled it, so those steps will run again")
		j.plan, _ = newPlan(j.dockerfile, &j.req, j.contexts) // as before; executing an instruction changes it
		j.step, j.running = 0, nil
		clear(j.built)
		last, err = j.buildStages(ctx)
	}
	if err != nil {
		return "", err
	}
	if len(last.image.History) == 0 {
		return "", invalid("No image was generated. Is your Dockerfile empty?")
	}
	j.warnOfUnusedArgs()
	if req.Session != nil {
		b.results.add(last.image)
		if req.Session.Unsaved {
			return last.image.ID().String(), nil
		}
	}
	return last.image.ID().String(), j.work.Save(ctx, last.image, events.ActionCreate, req.Tags...)
}

func (j *job) buildStages(ctx context.Context) (last *stage, err error) {
	for _, i := range j.plan.order {
		if last, err = j.stage(ctx, i); err != nil {
			return nil, err
		}
	}
	return last, nil
}

// prepare reads the inputs and the Dockerfile, and opens the images of --cache-from.
func (j *job) prepare(ctx context.Context) (err error) {
	if err = os.MkdirAll(j.empty(), 0o700); err != nil {
		return fmt.Errorf("start build: %w", err)
	}
	if j.dir, err = os.MkdirTemp(j.tmp(), "build-"); err != nil {
		return fmt.Errorf("start build: %w", err)
	}
	if _, j.context.root, err = j.newRoot(); err != nil {
		return err
	}
	if err = j.readInputs(ctx); err != nil {
		return err
	}
	if err = j.addSessionContexts(); err != nil {
		return err
	}
	if j.dockerfile, err = j.readDockerfile(ctx); err != nil {
		return err
	}
	if j.plan, err = newPlan(j.dockerfile, &j.req, j.contexts); err != nil {
		return err
	}
	if j.req.Session != nil {
		spare, _ := newPlan(j.dockerfile, &j.req, j.contexts) // as above
		j.expectSources(spare)
	}
	if err = j.applyIgnoreFile(ctx); err != nil {
		return err
	}
	if ref := j.req.Deploy.Running; ref != "" {
		if d, err := j.work.Open(ctx, ref); err == nil { // without it, the steps run
			j.running = d
		}
	}
	for _, ref := range j.req.CacheFrom {
		if d, err := j.work.Open(ctx, ref); err == nil {
			j.cacheFrom = append(j.cacheFrom, d)
		} else {
			j.warn("--cache-from supports only images that are on this node: %v", err)
		}
	}
	return nil
}

func (j *job) close(ctx context.Context) {
	j.context.close()
	for _, c := range j.contexts {
		if c.files != nil {
			c.files.close()
		}
	}
	j.work.Close()
	if j.dir == "" {
		return
	}
	if err := errors.Join(os.RemoveAll(j.dir), j.cache.trim()); err != nil {
		j.cfg.Logger.WarnContext(ctx, "could not clean up after a build", "err", err)
	}
}

// empty returns a directory that stays empty.
func (j *job) empty() string { return filepath.Join(j.tmp(), "empty") }

// newRoot makes a directory for untrusted files.
func (j *job) newRoot() (dir string, root *rootfs.Root, err error) {
	if dir, err = os.MkdirTemp(j.dir, "files-"); err != nil {
		return "", nil, err
	}
	if err = os.Chmod(dir, 0o755); err != nil {
		return "", nil, err
	}
	root, err = rootfs.Open(dir)
	return dir, root, err
}

func (j *job) tell(kind buildspec.EventKind, text string) {
	j.progress(buildspec.Event{Kind: kind, Text: text})
}

func (j *job) warn(format string, args ...any) {
	j.tell(buildspec.Warning, fmt.Sprintf(format, args...))
}

func (j *job) announce(instruction any) {
	j.step, j.instruction = j.step+1, fmt.Sprint(instruction)
	j.progress(buildspec.Event{Kind: buildspec.StepBegan, Text: j.instruction, Step: j.step, Steps: j.plan.steps()})
}
