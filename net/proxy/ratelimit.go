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

// maxLimited is the number of clients from which a route forgets the earlier ones. Twice that take about 4 MB.
const maxLimited = 10000

// limiter has a token bucket for each client of a route.
type limiter struct {
	requests int
	period   time.Duration

	mu sync.Mutex
	// recent has the clients since began, and earlier those before. A bucket that was unused for a period is
	// full, so it need not be kept.
	recent, earlier map[netip.Addr]*rate.Limiter
	began           time.Time
}

// followLimiters gives each route with a rate limit its limiter, which stays as long as the limit does.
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

// withinRate answers the request if its client has made too many.
func (x *exchange) withinRate(r *route) bool {
	if r.limiter == nil {
		return true
	}
	wait := r.limiter.take(x.log.Client, x.began)
	if wait == 0 {
		return true
	}
	x.w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
	x.refuse(RefusedRate, http.StatusTooManyRequests, "You have made too many requests. Try again later.")
	return false
}
