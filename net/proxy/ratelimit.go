package proxy

import (
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// maxLimited bounds the clients in each of a limiter's two maps. Both together take about 4 MB. Beyond that, clients are
// forgotten early, and get a full bucket again.
const maxLimited = 10000

// limiter has a token bucket for each client of a route.
type limiter struct {
	requests int
	period   time.Duration

	mu sync.Mutex
	// recent has the clients that were seen since began, and earlier those of the generation before. Once a period,
	// earlier is dropped and recent takes its place. That forgets only buckets which were unused for a whole period, and
	// so are full anyway.
	recent, earlier map[netip.Addr]*rate.Limiter
	began           time.Time
}

// followLimiters gives each route of a new configuration its limiter. A route whose limit is unchanged keeps the one
// that it had in old, so that a change of the configuration does not refill the buckets.
func followLimiters(old, routes []route) {
	kept := map[routeKey]*limiter{}
	for i := range old {
		if r := &old[i]; r.limiter != nil {
			kept[routeKey{r.Service, r.Name}] = r.limiter
		}
	}
	for i := range routes {
		r := &routes[i]
		if l := kept[routeKey{r.Service, r.Name}]; l != nil && l.requests == r.Rate && l.period == r.RatePeriod {
			r.limiter = l
		} else if r.Rate > 0 {
			r.limiter = &limiter{requests: r.Rate, period: r.RatePeriod}
		}
	}
}

// take counts a request, or returns how long the client has to wait. A refused request does not count.
func (l *limiter) take(from netip.Addr, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.began) >= l.period || len(l.recent) >= maxLimited {
		l.earlier, l.recent = l.recent, map[netip.Addr]*rate.Limiter{}
		l.began = now
	}
	key := clientKey(from)
	bucket := l.recent[key]
	if bucket == nil {
		if bucket = l.earlier[key]; bucket == nil {
			bucket = rate.NewLimiter(rate.Limit(float64(l.requests)/l.period.Seconds()), l.requests)
		}
		l.recent[key] = bucket
	}
	token := bucket.ReserveN(now, 1)
	wait := token.DelayFrom(now)
	if wait > 0 {
		token.CancelAt(now)
	}
	return wait
}

// withinRate reports whether a request is within the route's rate limit. If not, it answers with status 429.
func (x *exchange) withinRate(r *route) bool {
	if r.limiter == nil {
		return true
	}
	wait := r.limiter.take(x.log.Client, x.began)
	if wait == 0 {
		return true
	}
	x.w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
	x.server.journal.turnAway(RefusedRate, x.log.Client.String()+" at service "+r.Service)
	x.explain(http.StatusTooManyRequests, "You have made too many requests. Try again later.")
	return false
}
