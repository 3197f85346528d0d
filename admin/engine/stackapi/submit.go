package stackapi

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/stackcopy"
	"skep/admin/engine/stackplan"
	"skep/admin/engine/stackstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/warning"
)

// A deploy reaches a manager in one of two forms. The command line translates the Compose file itself, and sends the
// specs of the services (submit). The dashboard sends the file, and the manager translates it (deployFile). Both
// produce a release, the stored plan of the deploy, which the leader runs.

// maxCommit limits the length of [api.ReleaseRequest.Commit].
const maxCommit = 80

// submit plans a release of the given services, checks it with the caller's rights, and stores it.
func (a *API) submit(ctx context.Context, stack string, req api.ReleaseRequest) (api.ReleaseReply, error) {
	if err := checkRequest(stack, req); err != nil {
		return api.ReleaseReply{}, err
	}
	return retryStalePlans(func() (api.ReleaseReply, error) { return a.planDeploy(ctx, stack, req) })
}

// planDeploy is one attempt of [API.submit]. It checks the whole request before it stores anything, then stores the
// networks, secrets and configs, and finally the release.
func (a *API) planDeploy(ctx context.Context, stack string, req api.ReleaseRequest) (api.ReleaseReply, error) {
	s, err := a.State.Read(ctx)
	if err != nil {
		return api.ReleaseReply{}, err
	}
	others := api.StackObjects{Services: req.Services, Networks: req.Networks, Secrets: req.Secrets, Configs: req.Configs}
	others, copyNotes, err := stackcopy.Isolate(s, stack, others, req.Copy, admin.Caller(ctx).Role)
	if err != nil {
		return api.ReleaseReply{}, err
	}
	want := release.Wanted{Stack: stack, Services: object.Copy(others.Services), Prune: req.Prune, Inactive: req.Inactive, Unset: req.Unset, StopJobs: req.StopJobs}
	plan, err := a.Plans.PlanStack(ctx, want, others, req)
	if err != nil {
		return api.ReleaseReply{}, err
	}
	unapplied := a.stillWithheld(ctx, plan.State, plan.Release)
	if err = checkComplete(req, plan, unapplied); err != nil {
		return api.ReleaseReply{}, err
	}
	ctx = context.WithoutCancel(ctx) // the request is complete, so finish even if the client disconnects
	a.storing.Lock()
	defer a.storing.Unlock()
	if plan, err = a.upload(ctx, plan, want, others); err != nil {
		return api.ReleaseReply{}, err
	}
	plan.Notes = slices.Concat(copyNotes, plan.Notes)
	r := plan.Release
	r.Mounts = req.Mounts
	r.Atomic, r.AtOnce = req.Atomic, req.AtOnce
	for i := range r.Steps {
		if spec := r.Steps[i].Spec; spec != nil {
			r.Steps[i].Auth = req.Logins.For(spec.TaskTemplate.ContainerSpec.Image)
		}
	}
	notKept := attachFile(plan.State, r, req.File, admin.Caller(ctx).Role)
	r.Withheld = slices.Concat(req.Withheld, plan.Withheld)
	r.Commit = req.Commit
	unapplied.addTo(r)
	// Store the choices that later deploys must keep (decisions.go) together with the release.
	specs := map[string]swarm.ServiceSpec{}
	for _, spec := range req.Services {
		specs[spec.Name] = spec
	}
	decided := mergedDecisions(stackstate.Decisions(plan.State, stack), req.Decided, api.DecisionsOf(specs))
	decided.Mounts = mergedMounts(decided, req.Decided, admin.Caller(ctx).Role)
	decided.Updates = plan.Updates
	if len(plan.Updates) == 0 {
		decided.Updates = nil // as it is stored, so that an unchanged deploy writes nothing
	}
	warnings := slices.Concat(clientWarnings(req), plan.Warnings)
	reply, err := a.record(ctx, plan, &object.StackDecisions{ID: stack, Decisions: decided, Advised: shownOnce(slices.Concat(warnings, notKept))})
	if isStored := reply.Number != 0; isStored {
		warnings = append(warnings, notKept...)
	}
	reply.Warnings = withoutRepeats(plan.State, stack, warnings).Texts()
	needAction, _ := plan.Warnings.Split()
	reply.LastWarnings = needAction.Texts()
	return reply, err
}

// checkComplete rejects an atomic (all or nothing) deploy if some of its changes are "withheld", which means
// that they cannot be deployed. The client reports such changes of files, the plan those of images whose tags do not
// resolve, and unapplied those that conflict with a task's changes in a volume.
func checkComplete(req api.ReleaseRequest, plan stackplan.CheckedPlan, unapplied unappliedChanges) error {
	withheld := slices.Concat(req.Withheld, plan.Withheld, unapplied.withheld)
	if !req.Atomic || len(withheld) == 0 {
		return nil
	}
	var remedies []string
	if len(plan.Withheld) > 0 {
		remedies = []string{"Deploy again when the registry has the image and responds, with '--with-registry-auth' if it needs a login. " +
			"To use the images that the swarm has, add '--resolve-image never'"}
	}
	return errkind.Errorf(errdefs.ErrFailedPrecondition, "%v", api.RefuseIncomplete(withheld, remedies))
}

// upload stores the networks, secrets and configs of a checked plan, and then plans again so that the specs have their
// IDs. The specs in want already have the images that the first plan resolved.
func (a *API) upload(ctx context.Context, checked stackplan.CheckedPlan, want release.Wanted, others api.StackObjects) (stackplan.CheckedPlan, error) {
	isUpload := func(s api.StackStep) bool { return s.Kind != "service" && s.Action != api.StepKeep }
	uploads := slices.DeleteFunc(slices.Clone(checked.Steps), func(s api.StackStep) bool { return !isUpload(s) })
	plan := checked
	if len(uploads) > 0 {
		self, err := a.client()
		if err != nil {
			return plan, err
		}
		if err = release.Upload(ctx, self, want.Stack, others, checked.Steps, func(string, string) {}); err != nil {
			return plan, err
		}
		if plan, err = a.Plans.Replan(ctx, checked, want, others); err != nil {
			return plan, err
		}
		if slices.ContainsFunc(plan.Steps, isUpload) {
			return plan, stalePlanError(want.Stack) // a concurrent deploy has stored other data under one of the names
		}
	}
	plan.Steps = append(slices.DeleteFunc(plan.Steps, func(s api.StackStep) bool { return s.Kind != "service" }), uploads...)
	return plan, nil
}

func checkRequest(stack string, req api.ReleaseRequest) error {
	if !slices.Contains([]string{"", api.ResolveAlways, api.ResolveChanged, api.ResolveNever}, req.ResolveImage) {
		return httpapi.Invalid("ResolveImage: %.40q is not always, changed or never", req.ResolveImage)
	}
	if len(req.Services) == 0 {
		return httpapi.Invalid("a release needs at least one service")
	}
	if req.Copy.From != "" {
		return httpapi.Invalid("Copy.From: a release copies no data, so first send the Compose file to /skep/stacks/%.200s/copy", stack)
	}
	if len(req.Commit) > maxCommit {
		return httpapi.Invalid("Commit: expected the ID of a commit, with at most %d characters", maxCommit)
	}
	seen := map[string]bool{}
	for _, spec := range req.Services {
		if spec.Labels[api.StackLabel] != stack || seen[spec.Name] {
			return httpapi.Invalid("service %.200s: each service must appear only once, and have the label %s=%.200s", spec.Name, api.StackLabel, stack)
		}
		seen[spec.Name] = true
	}
	return checkDecisions(req.Decided)
}

// attachFile gives a release its file and variables, and returns warnings for what it does not keep.
func attachFile(s *store.Snapshot, r *object.Release, sent api.StackFile, role admin.Role) (warnings warning.List) {
	if why := whyNotReplaced(s, r.Stack, role); why != "" {
		r.Compose, r.Variables = s.StackFile(r.Stack), stackstate.StackVariables(s, r.Stack)
		return warning.List{warning.Once(warning.FileNotUpdated, "", "the stored Compose file is not updated: %s", why)}
	}
	if why := tooLong(sent.Compose); why != "" {
		warnings = append(warnings, warning.Once(warning.FileNotStored, "", "the Compose file is not stored with the release: %s", why))
	} else {
		r.Compose = sent.Compose
	}
	var why string
	if r.Variables, why = variablesOf(sent, role); why != "" {
		warnings = append(warnings, warning.Once(warning.VariablesNotStored, "", "the variables are not stored with the release: %s", why))
	}
	return warnings
}

// deployFile deploys a Compose file for a client that cannot translate it, such as the dashboard.
func (a *API) deployFile(ctx context.Context, stack string, req api.StackRequest) (reply api.ReleaseReply, _ error) {
	req.OnlyCheck = false
	wanted, plan, err := a.Plans.PlanFile(ctx, stack, req)
	switch {
	case err != nil:
		return reply, err
	case len(wanted.Services) == 0:
		return reply, httpapi.Invalid("the request is missing files that the Compose file refers to")
	case req.Digest != "" && req.Digest != plan.Digest:
		return reply, errkind.Errorf(errdefs.ErrConflict, "nothing is deployed: the stack has changed since the preview")
	}
	if a.Self == nil {
		return reply, errkind.Errorf(errdefs.ErrNotImplemented, "this server cannot run releases")
	}
	ctx = context.WithoutCancel(ctx) // closing the browser's page must not leave the stack half deployed
	file := api.StackFile{Compose: req.Compose, Variables: wanted.Variables}
	request := api.ReleaseRequest{
		Services: wanted.Services, File: file, Logins: req.Logins, Prune: req.Prune, Decided: wanted.Decided,
		KeepImages: wanted.KeepImages, PullImages: wanted.PullImages, Atomic: !req.Partly,
	}
	request.Inactive, request.Copy = wanted.Inactive, req.Copy
	request.Networks, request.Secrets, request.Configs = wanted.Networks, wanted.Secrets, wanted.Configs
	request.Mounts = wanted.Mounts
	if err = a.createVolumes(ctx, wanted); err != nil {
		return reply, err
	}
	reply, err = a.submit(ctx, stack, request)
	reply.Run = nil // the dashboard has no use for it
	return reply, err
}
