package hostapi

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/imageapi"
	"skep/exec/logconfig"
	"skep/store/errkind"
)

func (a *ContainerAPI) containerList(w http.ResponseWriter, r *http.Request) error {
	args, err := httpapi.FilterBy(r, containerKeys()...)
	if err != nil {
		return err
	}
	limit, err := httpapi.Integer(r, "limit", 0)
	if err != nil {
		return err
	}
	f, err := a.newContainerFilter(r.Context(), args)
	if err != nil {
		return err
	}
	all := httpapi.Flag(r, "all") || limit > 0 || f.allStates()
	list, err := a.Containers.List(r.Context(), all, httpapi.Flag(r, "size"))
	if err != nil {
		return err
	}
	if refs := args.Values("ancestor"); len(refs) > 0 {
		if f.ancestors, err = a.descendants(r.Context(), refs, list); err != nil {
			return err
		}
	}
	if list, err = a.selectContainers(r.Context(), list, f); err != nil {
		return err
	}
	if limit > 0 && len(list) > limit {
		list = list[:limit]
	}
	for i := range list {
		list[i] = summaryShape(list[i], httpapi.Minor(r))
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(list))
}

// selectContainers returns the containers that pass the filter, newest first.
func (a *ContainerAPI) selectContainers(ctx context.Context, list []container.Summary, f *containerFilter) ([]container.Summary, error) {
	selected := []container.Summary{}
	for _, c := range list {
		if !f.matches(c) || !a.createdBetween(ctx, c, f.since, f.before) {
			continue
		}
		if len(f.exited) > 0 {
			ok, err := a.exitedWith(ctx, c.ID, f.exited)
			if err != nil {
				return nil, err
			}
			if !ok {
				continue
			}
		}
		selected = append(selected, c)
	}
	slices.SortStableFunc(selected, func(x, y container.Summary) int { return cmp.Compare(y.Created, x.Created) })
	return selected, nil
}

// exitedWith reports whether the container exited with one of the codes, which the
// list does not have. It is false if the container was removed meanwhile.
func (a *ContainerAPI) exitedWith(ctx context.Context, id string, codes []int) (bool, error) {
	c, err := a.Containers.Inspect(ctx, id, false)
	if errors.Is(err, errdefs.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	ended := c.State != nil && !c.State.Running && c.State.Status != container.StateCreated
	return ended && slices.Contains(codes, c.State.ExitCode), nil
}

func (a *ContainerAPI) containerInspect(w http.ResponseWriter, r *http.Request) error {
	c, err := a.Containers.Inspect(r.Context(), r.PathValue("id"), httpapi.Flag(r, "size"))
	if err != nil {
		return err
	}
	var execs []string
	for _, id := range c.ExecIDs {
		execs = append(execs, a.Locator.ExecName(r, c.ID, id))
	}
	c.ExecIDs = execs
	if httpapi.Minor(r) < 45 {
		c = withAliasesBefore145(c)
	}
	return httpapi.WriteJSON(w, http.StatusOK, containerShape(c))
}

func (a *ContainerAPI) containerCreate(w http.ResponseWriter, r *http.Request) error {
	if r.ContentLength == 0 {
		return httpapi.Invalid("invalid JSON: EOF") // Docker's text differs from that of other routes
	}
	sent, err := httpapi.Decode[createBefore144](r)
	if err != nil {
		return err
	}
	req := sent.CreateRequest
	if req.Config == nil {
		return httpapi.Invalid("config cannot be empty in order to create a container")
	}
	if req.HostConfig == nil {
		req.HostConfig = &container.HostConfig{}
	}
	if err = a.Guard.AllowContainer(r.Context(), req); err != nil {
		return err
	}
	if err = a.AllowMounts(r.Context(), req.HostConfig); err != nil {
		return err
	}
	adaptCreate(&req, httpapi.Minor(r))
	adaptAddress(&req, sent.MacAddress, httpapi.Minor(r))
	if _, err = logconfig.Parse(req.HostConfig.LogConfig.Type, req.HostConfig.LogConfig.Config); err != nil {
		return err
	}
	if err = CheckTmpfs(req.HostConfig, &container.HostConfig{}); err != nil {
		return err
	}
	if httpapi.Minor(r) >= 42 {
		if err = CheckMounts(req.HostConfig.Mounts); err != nil {
			return err
		}
	}
	if err = imageapi.CheckPlatform(r.Context(), a.Images, req.Image, httpapi.Param(r, "platform")); err != nil {
		return err
	}
	ofVolumes, err := a.checkTwins(r.Context(), req) // before Create makes them
	if err != nil {
		return err
	}
	created, err := a.Containers.Create(r.Context(), httpapi.Param(r, "name"), req)
	if err != nil {
		return a.unlessImageMissing(r.Context(), req.Image, err)
	}
	admin.NameObject(r.Context(), created.ID)
	a.runs.created(r.Context(), created.ID)
	created.Warnings = httpapi.Listed(slices.Concat(created.Warnings, ofVolumes, VolatileWarnings(a.Volatile, req.HostConfig).Texts(), a.openedWarnings(req)))
	return httpapi.WriteJSON(w, http.StatusCreated, created)
}

// unlessImageMissing turns a 404 into a bad request, unless the image is missing:
// at a 404 clients pull the image, and report the pull instead of the error.
func (a *ContainerAPI) unlessImageMissing(ctx context.Context, ref string, err error) error {
	if !errors.Is(err, errdefs.ErrNotFound) {
		return err
	}
	if _, inspectErr := a.Images.Inspect(ctx, ref); inspectErr != nil {
		return err
	}
	return httpapi.Invalid("%v", err)
}

// adaptCreate clears fields that the client's API version does not have, and values
// by which clients mean the default.
func adaptCreate(req *container.CreateRequest, minor int) {
	h := req.HostConfig
	if h.MemorySwappiness != nil && *h.MemorySwappiness == -1 {
		h.MemorySwappiness = nil
	}
	if h.PidsLimit != nil && (minor < 40 || *h.PidsLimit <= 0) {
		h.PidsLimit = nil
	}
	if h.OomKillDisable != nil && !*h.OomKillDisable {
		h.OomKillDisable = nil
	}
	if minor < 40 {
		h.IpcMode = cmp.Or(h.IpcMode, container.IPCModeShareable)
	}
	if minor < 44 && req.Healthcheck != nil {
		req.Healthcheck.StartInterval = 0
	}
	if h.RestartPolicy.Name == "" {
		h.RestartPolicy.Name = container.RestartPolicyDisabled
	}
	for port, bindings := range h.PortBindings {
		if len(bindings) == 0 {
			h.PortBindings[port] = []network.PortBinding{{}} // any free port
		}
	}
}

// createBefore144 adds the hardware address that older clients send outside of the
// networks' settings.
type createBefore144 struct {
	container.CreateRequest
	MacAddress network.HardwareAddr `json:",omitempty"`
}

// adaptAddress moves a hardware address from its old field to the settings of the
// container's network. In requests before 1.44 an address in these settings is not
// a wish: clients send back what they have read.
func adaptAddress(req *container.CreateRequest, mac network.HardwareAddr, minor int) {
	if req.NetworkingConfig == nil {
		req.NetworkingConfig = &network.NetworkingConfig{}
	}
	all := req.NetworkingConfig.EndpointsConfig
	if minor < 44 {
		for _, s := range all {
			if s != nil {
				s.MacAddress = nil
			}
		}
	}
	if len(mac) == 0 {
		return
	}
	if all == nil {
		all = map[string]*network.EndpointSettings{}
		req.NetworkingConfig.EndpointsConfig = all
	}
	name := cmp.Or(string(req.HostConfig.NetworkMode), network.NetworkDefault)
	if all[name] == nil {
		all[name] = &network.EndpointSettings{}
	}
	all[name].MacAddress = mac
}

// verb returns a handler that does something with a container and replies 204.
func verb(do func(ctx context.Context, r *http.Request, ref string) error) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if err := do(r.Context(), r, r.PathValue("id")); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
}

func (a *ContainerAPI) containerStart(ctx context.Context, r *http.Request, ref string) error {
	if httpapi.Param(r, "checkpoint") != "" {
		return errkind.Errorf(errdefs.ErrNotImplemented, "checkpoints are not supported")
	}
	return a.Containers.Start(ctx, ref)
}

func (a *ContainerAPI) containerStop(ctx context.Context, r *http.Request, ref string) error {
	timeout, err := timeoutParam(r)
	if err != nil {
		return err
	}
	return a.Containers.Stop(ctx, ref, httpapi.Param(r, "signal"), timeout)
}

func (a *ContainerAPI) containerRestart(ctx context.Context, r *http.Request, ref string) error {
	timeout, err := timeoutParam(r)
	if err != nil {
		return err
	}
	return a.Containers.Restart(ctx, ref, httpapi.Param(r, "signal"), timeout)
}

func (a *ContainerAPI) containerKill(ctx context.Context, r *http.Request, ref string) error {
	return a.Containers.Kill(ctx, ref, httpapi.Param(r, "signal"))
}

func (a *ContainerAPI) containerPause(ctx context.Context, _ *http.Request, ref string) error {
	return a.Containers.Pause(ctx, ref)
}

func (a *ContainerAPI) containerUnpause(ctx context.Context, _ *http.Request, ref string) error {
	return a.Containers.Unpause(ctx, ref)
}

func (a *ContainerAPI) containerRename(ctx context.Context, r *http.Request, ref string) error {
	name := httpapi.Param(r, "name")
	if name == "" {
		return httpapi.Invalid("Neither old nor new names may be empty")
	}
	return a.Containers.Rename(ctx, ref, name)
}

func (a *ContainerAPI) containerRemove(ctx context.Context, r *http.Request, ref string) error {
	if httpapi.Flag(r, "link") {
		return httpapi.Invalid("%s is not a link: a link is named CONTAINER/ALIAS", ref)
	}
	return a.Containers.Remove(ctx, ref, httpapi.Flag(r, "force"), httpapi.Flag(r, "v"))
}

func (a *ContainerAPI) containerResize(w http.ResponseWriter, r *http.Request) error {
	height, width, err := sizeParams(r)
	if err != nil {
		return err
	}
	return a.Containers.Resize(r.Context(), r.PathValue("id"), height, width)
}

func (a *ContainerAPI) containerTop(w http.ResponseWriter, r *http.Request) error {
	top, err := a.Containers.Top(r.Context(), r.PathValue("id"), httpapi.Param(r, "ps_args"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, top)
}

// containerPrune removes the containers that do not run. It skips one that is
// started or removed meanwhile.
func (a *ContainerAPI) containerPrune(w http.ResponseWriter, r *http.Request) error {
	args, err := httpapi.FilterBy(r, "until", "label", "label!")
	if err != nil {
		return err
	}
	until, err := httpapi.UntilFilter(args, time.Now())
	if err != nil {
		return err
	}
	list, err := a.Containers.List(r.Context(), true, true)
	if err != nil {
		return err
	}
	var report container.PruneReport
	for _, c := range list {
		stopped := c.State == container.StateCreated || c.State == container.StateExited || c.State == container.StateDead
		if !stopped || !a.createdBetween(r.Context(), c, time.Time{}, until) || !httpapi.MatchesLabels(args, c.Labels) {
			continue
		}
		err := a.Containers.Remove(r.Context(), c.ID, false, false)
		if errors.Is(err, errdefs.ErrNotFound) || errors.Is(err, errdefs.ErrConflict) {
			continue
		}
		if err != nil {
			return err
		}
		report.ContainersDeleted = append(report.ContainersDeleted, c.ID)
		report.SpaceReclaimed += uint64(max(c.SizeRw, 0))
	}
	return httpapi.WriteJSON(w, http.StatusOK, report)
}

// sizeParams returns the terminal's size from the query.
func sizeParams(r *http.Request) (height, width uint, err error) {
	for _, p := range []struct {
		name string
		to   *uint
	}{{"height", &height}, {"width", &width}} {
		text := httpapi.Param(r, p.name[:1])
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return 0, 0, httpapi.Invalid("invalid resize %s %q: %v", p.name, text, errors.Unwrap(err))
		}
		if n < 0 || n > math.MaxUint16 {
			return 0, 0, httpapi.Invalid("invalid resize %s %q: %v", p.name, text, strconv.ErrRange)
		}
		*p.to = uint(n)
	}
	return height, width, nil
}

// timeoutParam returns how long a container has to stop before it is killed: nil for
// the container's own timeout, negative for forever.
func timeoutParam(r *http.Request) (*time.Duration, error) {
	text := httpapi.Param(r, "t")
	if text == "" {
		return nil, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return nil, httpapi.Invalid("invalid timeout %q", text)
	}
	return new(time.Duration(n) * time.Second), nil
}

// linkRemove serves docker rm --link CONTAINER/ALIAS.
func (a *ContainerAPI) linkRemove(w http.ResponseWriter, r *http.Request) error {
	ref, alias := r.PathValue("id"), r.PathValue("alias")
	if !httpapi.Flag(r, "link") {
		return errkind.Errorf(errdefs.ErrNotFound, "No such container: %s/%s", ref, alias)
	}
	if err := a.Containers.RemoveLink(r.Context(), ref, alias); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
