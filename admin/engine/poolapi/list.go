package poolapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/hostapi"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/object"
)

// listFilter has the filters of a list of containers that no single node can apply.
type listFilter struct {
	nodes         httpapi.Filters
	since, before time.Time // zero without the filter
	limit         int
	// rest are the filters that the nodes get.
	rest httpapi.Filters
}

// takeFilter removes these filters from a request.
func (p *API) takeFilter(ctx context.Context, q request) (f listFilter, err error) {
	args, err := httpapi.ParseFilters(q.query.Get("filters"))
	if err != nil {
		return f, err
	}
	f = listFilter{nodes: httpapi.Filters{"node": args["node"]}}
	delete(args, "node")
	for key, bound := range map[string]*time.Time{"since": &f.since, "before": &f.before} {
		for _, ref := range args.Values(key) {
			c, err := p.locate(ctx, ref)
			if err != nil {
				return f, err
			}
			*bound = p.createdAt(ctx, c.Node, c.ID, c.Created)
		}
		delete(args, key)
	}
	// The nodes refuse a limit that is not a number.
	if f.limit, _ = strconv.Atoi(q.query.Get("limit")); f.limit > 0 {
		q.query.Del("limit")
		q.query.Set("all", "1")
	}
	q.query.Del("filters")
	f.rest = args
	rest, err := json.Marshal(args)
	if len(args) > 0 {
		q.query.Set("filters", string(rest))
	}
	return f, err
}

func (p *API) listContainers(w http.ResponseWriter, r *http.Request) error {
	q := like(r)
	f, err := p.takeFilter(r.Context(), q)
	if err != nil {
		return err
	}
	replies, err := p.containersOfNodes(r.Context(), q, f.rest)
	if err != nil {
		return err
	}
	list := []container.Summary{}
	for _, a := range replies {
		for _, c := range a.Value {
			exact := func() (time.Time, error) { return p.createdAt(r.Context(), a.Node, c.ID, c.Created), nil }
			if f.nodes.Exact("node", nameOf(a.Node), a.Node.ID) && hostapi.CreatedBetween(c, f.since, f.before, exact) {
				list = append(list, withNode(c, a.Node, hidesSlashes(r.UserAgent())))
			}
		}
	}
	slices.SortStableFunc(list, func(a, b container.Summary) int { return cmp.Compare(b.Created, a.Created) })
	if f.limit > 0 {
		list = list[:min(len(list), f.limit)]
	}
	return httpapi.WriteJSON(w, http.StatusOK, list)
}

// createdAt returns when a container was created: exactly if its node answers, else the second.
func (p *API) createdAt(ctx context.Context, n *object.Node, id string, second int64) time.Time {
	var in struct{ Created time.Time }
	if p.call(ctx, n, request{method: http.MethodGet, path: "/containers/" + id + "/json"}, &in) != nil {
		return time.Unix(second, 0)
	}
	return in.Created
}

// containersOfNodes returns the lists of the nodes. If q is for all containers, a node that does
// not answer has those that were last seen there.
func (p *API) containersOfNodes(ctx context.Context, q request, f httpapi.Filters) ([]remote.Answer[[]container.Summary], error) {
	state, err := p.cfg.Swarm.Replica()
	if err != nil {
		return nil, err
	}
	answers := gather[[]container.Summary](ctx, p, NodesOf(state), q)
	replies, err := repliesOf(answers, q)
	if err != nil {
		return nil, err
	}
	all := !slices.Contains([]string{"", "0", "no", "false", "none"}, strings.ToLower(q.query.Get("all")))
	records := sync.OnceValue(func() []*object.PoolContainer { return slices.Collect(state.PoolContainers.All()) })
	for _, a := range answers {
		switch {
		case a.Err == nil:
			p.seen.note(a.Node.ID, all && len(f) == 0, a.Value...)
		case (all || f.Has("status")) && !strings.Contains(a.Err.Error(), excludeKey):
			a.Value = Keep(p.seen.on(a.Node, records()), func(c container.Summary) bool { return selectsUnknown(f, c) })
			replies = append(replies, a)
		}
	}
	return replies, nil
}

// withNode adds the node to a container's names, and its address to the published ports.
func withNode(c container.Summary, n *object.Node, withoutSlash bool) container.Summary {
	c.Names = c.Names[:min(len(c.Names), 1)] // the others are those of links
	for i, name := range c.Names {
		c.Names[i] = "/" + nameOf(n) + name
		if withoutSlash {
			c.Names[i] = name + "@" + nameOf(n)
		}
	}
	if addr, err := netip.ParseAddr(n.Status.Addr); err == nil {
		for i, port := range c.Ports {
			if port.IP.IsUnspecified() && port.IP.Is4() == addr.Is4() {
				c.Ports[i].IP = addr
			}
		}
	}
	return c
}

// hidesSlashes reports whether a client would print no name for NODE/NAME. From version 29 the
// docker command line takes such a name for a link. So does skep.
func hidesSlashes(userAgent string) bool {
	version, ok := strings.CutPrefix(userAgent, "Docker-Client/")
	major, _, _ := strings.Cut(version, ".")
	n, _ := strconv.Atoi(major)
	return ok && n >= 29 || strings.HasPrefix(userAgent, "skep/")
}
