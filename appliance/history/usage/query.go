package usage

import (
	"bytes"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"time"

	"skep/admin/engine/httpapi"
	"skep/appliance/history/gather"
)

const (
	// Without the parameter step, a query gets the shortest step that needs at most chartSteps. maxSteps is a day by the
	// minute, or 14 days by the quarter of an hour.
	chartSteps, maxSteps = 730, 1450
	// These limit the series of each kind in a reply.
	defaultTop, maxTop = 10, 1000
	// maxPoints limits steps × top, and so the size of a reply.
	maxPoints = 100_000
)

// query selects frames of one tier.
type query struct {
	tier  tier
	first int64
	steps int
	// name is that of the only service or container, or empty.
	name string
}

// planQuery chooses the frames for a period. step names a tier, or is empty.
func planQuery(period gather.Query, step string, now time.Time) (query, error) {
	if step != "" && tierNamed(step) < 0 {
		return query{}, httpapi.Invalid("invalid step '%.20s': want 1m, 15m or 1h", step)
	}
	var q query
	for _, t := range tiers {
		first := t.number(period.Since)
		q = query{tier: t, first: first, steps: int(t.number(period.Until.Add(-1)) - first + 1), name: period.Name}
		isKept := t != tiers[0] || first > t.number(now)-int64(t.slots())
		switch {
		case step == "" && isKept && q.steps <= chartSteps:
			return q, nil
		case step != t.name:
		case !isKept:
			return q, httpapi.Invalid("invalid step '%s': per-minute data is kept only for the last two days", step)
		case q.steps > maxSteps:
			return q, httpapi.Invalid("the period has %d steps of %s, and the limit is %d: choose a shorter period or a longer step", q.steps, step, maxSteps)
		default:
			return q, nil
		}
	}
	return q, nil
}

func tierNamed(name string) int {
	return slices.IndexFunc(tiers, func(t tier) bool { return t.name == name })
}

// parseTop reads how many series of each kind a reply may have.
func parseTop(r *http.Request, q query) (int, error) {
	top, err := httpapi.Integer(r, "top", defaultTop)
	switch most := min(maxTop, maxPoints/q.steps); {
	case err != nil:
		return 0, err
	case top < 1 || top > most:
		return 0, httpapi.Invalid("invalid top '%d': must be from 1 to %d for a period of %d steps", top, most, q.steps)
	}
	return top, nil
}

// params returns the query as a manager sends it to a node. It has frame numbers, not times, so the node's clock plays
// no part.
func (q query) params() url.Values {
	return url.Values{"step": {q.tier.name}, "first": {strconv.FormatInt(q.first, 10)}, "steps": {strconv.Itoa(q.steps)}, "name": {q.name}}
}

// parseParams is the reverse of [query.params].
func parseParams(r *http.Request) (query, error) {
	t := tierNamed(httpapi.Param(r, "step"))
	first, _ := httpapi.Integer(r, "first", 0) // 0 is refused below
	steps, _ := httpapi.Integer(r, "steps", 0)
	if t < 0 || first <= 0 || steps <= 0 || steps > maxSteps {
		return query{}, httpapi.Invalid("invalid value for the query parameter 'step', 'first' or 'steps'")
	}
	return query{tier: tiers[t], first: int64(first), steps: steps, name: httpapi.Param(r, "name")}, nil
}

var composeSuffix = regexp.MustCompile(`^.+-\d+$`)

// selects reports whether a key is that of the query's service, container or route, or of a route of that service. The
// name of a stack selects its services.
func (q query) selects(k []byte) bool {
	name := k[1:]
	isInStack := bytes.HasPrefix(name, []byte(q.name+"_"))
	switch kind(k[0]) {
	case kindContainer: // Compose names the containers of a project PROJECT-SERVICE-NUMBER
		inProject, hasPrefix := bytes.CutPrefix(name, []byte(q.name+"-"))
		return string(name) == q.name || hasPrefix && composeSuffix.Match(inProject)
	case kindService:
		return string(name) == q.name || isInStack
	case kindRoute:
		service, _, _ := bytes.Cut(name, []byte("/"))
		return string(service) == q.name || string(name) == q.name || isInStack
	default:
		return false
	}
}

func (q query) start(step int) time.Time { return q.tier.start(q.first + int64(step)) }
