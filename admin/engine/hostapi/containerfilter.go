package hostapi

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
)

// containerKeys returns the names of the filters for the list of containers.
func containerKeys() []string {
	return []string{
		"ancestor", "annotation", "before", "exited", "expose", "health", "id", "is-task", "isolation",
		"label", "name", "network", "publish", "since", "status", "volume",
	}
}

// containerFilter selects containers of a list.
type containerFilter struct {
	args      httpapi.Filters
	names     []*regexp.Regexp
	ids       []*regexp.Regexp
	ports     map[string][]portRange // by filter key
	exited    []int
	ancestors map[string]bool // image IDs
	isTask    *bool
	// before and since are containers' times of creation.
	before, since time.Time
}

// allStates reports whether the filter may select containers that do not run.
func (f *containerFilter) allStates() bool {
	return f.args.Has("status") || len(f.exited) > 0
}

// newContainerFilter checks the filter's values and looks up what they refer to.
func (a *ContainerAPI) newContainerFilter(ctx context.Context, args httpapi.Filters) (*containerFilter, error) {
	f := &containerFilter{args: args, ports: map[string][]portRange{}}
	f.names, f.ids = patterns(args.Values("name")), patterns(args.Values("id"))
	for _, s := range args.Values("status") {
		if err := container.ValidateContainerState(container.ContainerState(s)); err != nil {
			return nil, httpapi.Invalid("invalid filter 'status=%s'", s)
		}
	}
	for _, s := range args.Values("health") {
		if err := container.ValidateHealthStatus(container.HealthStatus(s)); err != nil {
			return nil, httpapi.Invalid("invalid filter 'health=%s'", s)
		}
	}
	for _, s := range args.Values("exited") {
		code, err := strconv.Atoi(s)
		if err != nil {
			return nil, httpapi.Invalid("invalid filter 'exited=%s'", s)
		}
		f.exited = append(f.exited, code)
	}
	for _, key := range []string{"publish", "expose"} {
		for _, s := range args.Values(key) {
			p, err := parsePortRange(s)
			if err != nil {
				return nil, httpapi.Invalid("invalid filter '%s=%s'", key, s)
			}
			f.ports[key] = append(f.ports[key], p)
		}
	}
	if args.Has("is-task") {
		want, err := args.Bool("is-task", false)
		if err != nil {
			return nil, err
		}
		f.isTask = &want
	}
	var err error
	if f.before, err = a.created(ctx, args.Values("before")); err != nil {
		return nil, err
	}
	if f.since, err = a.created(ctx, args.Values("since")); err != nil {
		return nil, err
	}
	return f, nil
}

// created returns when the last of the containers was created, or the zero time.
func (a *ContainerAPI) created(ctx context.Context, refs []string) (at time.Time, err error) {
	for _, ref := range refs {
		c, err := a.Containers.Inspect(ctx, ref, false)
		if err != nil {
			return time.Time{}, err
		}
		if at, err = time.Parse(time.RFC3339Nano, c.Created); err != nil {
			return time.Time{}, err
		}
	}
	return at, nil
}

// CreatedBetween reports whether a container was created after since and before before. A zero
// time is no bound. The summary has only seconds, so in the second of a bound it calls exact, and
// is false if that fails.
func CreatedBetween(c container.Summary, since, before time.Time, exact func() (time.Time, error)) bool {
	at := time.Unix(c.Created, 0)
	if c.Created == since.Unix() || c.Created == before.Unix() {
		var err error
		if at, err = exact(); err != nil {
			return false // it was removed meanwhile
		}
	}
	return at.After(since) && (before.IsZero() || at.Before(before))
}

// createdBetween is [CreatedBetween] for a container of this node.
func (a *ContainerAPI) createdBetween(ctx context.Context, c container.Summary, since, before time.Time) bool {
	return CreatedBetween(c, since, before, func() (time.Time, error) { return a.created(ctx, []string{c.ID}) })
}

// descendants returns the IDs of the containers' images that are one of refs or are
// built on one.
func (a *ContainerAPI) descendants(ctx context.Context, refs []string, list []container.Summary) (map[string]bool, error) {
	ids := map[string]bool{}
	for _, ref := range refs {
		base, err := a.Images.Inspect(ctx, ref)
		if errors.Is(err, errdefs.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, c := range list {
			if ids[c.ImageID] {
				continue
			}
			ids[c.ImageID] = c.ImageID == base.ID
			if i, err := a.Images.Inspect(ctx, c.ImageID); err == nil && len(base.RootFS.Layers) > 0 {
				n := len(base.RootFS.Layers)
				ids[c.ImageID] = ids[c.ImageID] || len(i.RootFS.Layers) >= n && slices.Equal(i.RootFS.Layers[:n], base.RootFS.Layers)
			}
		}
	}
	return ids, nil
}

// matches does not check the exit code and the exact time, which the summary does not have.
func (f *containerFilter) matches(c container.Summary) bool {
	switch {
	case !anyMatch(f.ids, c.ID),
		!anyMatch(f.names, names(c)...),
		!f.args.Exact("status", string(c.State)),
		!f.args.Exact("health", string(health(c))),
		!f.matchNetwork(c),
		!f.args.Exact("volume", mountsOf(c)...),
		!f.args.Labels("label", c.Labels),
		!f.args.Labels("annotation", c.HostConfig.Annotations),
		f.ancestors != nil && !f.ancestors[c.ImageID],
		!f.matchPorts(c):
		return false
	}
	_, isTask := c.Labels[remote.TaskLabel]
	return f.isTask == nil || *f.isTask == isTask
}

// patterns compiles regular expressions. A value that is not valid is taken literally.
func patterns(values []string) []*regexp.Regexp {
	res := make([]*regexp.Regexp, len(values))
	for i, v := range values {
		re, err := regexp.Compile(v)
		if err != nil {
			re = regexp.MustCompile(regexp.QuoteMeta(v))
		}
		res[i] = re
	}
	return res
}

func anyMatch(res []*regexp.Regexp, have ...string) bool {
	return len(res) == 0 || slices.ContainsFunc(have, func(s string) bool {
		return slices.ContainsFunc(res, func(re *regexp.Regexp) bool { return re.MatchString(s) })
	})
}

// names returns a container's names, with and without the slash in front.
func names(c container.Summary) (all []string) {
	for _, n := range c.Names {
		all = append(all, n, strings.TrimPrefix(n, "/"))
	}
	return all
}

func health(c container.Summary) container.HealthStatus {
	if c.Health == nil {
		return container.NoHealthcheck
	}
	return c.Health.Status
}

// matchNetwork takes a network's name or a prefix of its ID.
func (f *containerFilter) matchNetwork(c container.Summary) bool {
	if c.NetworkSettings == nil {
		return f.args.Exact("network", c.HostConfig.NetworkMode)
	}
	for name, e := range c.NetworkSettings.Networks {
		if f.args.Exact("network", name) || e != nil && f.args.Prefix("network", e.NetworkID) {
			return true
		}
	}
	return !f.args.Has("network")
}

func mountsOf(c container.Summary) (all []string) {
	for _, m := range c.Mounts {
		all = append(all, m.Destination)
		if m.Name != "" {
			all = append(all, m.Name)
		} else {
			all = append(all, m.Source)
		}
	}
	return all
}

// portRange is a value of a port filter: "80", "80/udp" or "80-90/tcp".
type portRange struct {
	first, last uint16
	protocol    string
}

func parsePortRange(s string) (portRange, error) {
	ports, protocol, ok := strings.Cut(s, "/")
	if !ok {
		protocol = "tcp"
	}
	from, to, ok := strings.Cut(ports, "-")
	if !ok {
		to = from
	}
	first, err := strconv.ParseUint(from, 10, 16)
	if err != nil {
		return portRange{}, err
	}
	last, err := strconv.ParseUint(to, 10, 16)
	if err != nil || last < first {
		return portRange{}, errors.Join(err, strconv.ErrRange)
	}
	return portRange{uint16(first), uint16(last), strings.ToLower(protocol)}, nil
}

// matchPorts reports whether any port matches: publish means the node's port, expose the container's.
func (f *containerFilter) matchPorts(c container.Summary) bool {
	has := func(key string, port uint16, protocol string) bool {
		return port != 0 && slices.ContainsFunc(f.ports[key], func(r portRange) bool {
			return protocol == r.protocol && r.first <= port && port <= r.last
		})
	}
	return len(f.ports) == 0 || slices.ContainsFunc(c.Ports, func(p container.PortSummary) bool {
		return has("publish", p.PublicPort, p.Type) || has("expose", p.PrivatePort, p.Type)
	})
}
