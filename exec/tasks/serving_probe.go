package tasks

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skep/store/object"
	"skep/store/object/ready"
)

// An open port does not show that a program serves: gunicorn's master opens it before any worker has loaded the
// application. A site may have no visitors who would find that out, so the node sends a request of its own for each
// route. Such a request may wait for as long as the program loads, so it runs beside the controller's other work.

// stallTime is how much longer than usual a request may wait, before a task that has responded counts as silent again.
const stallTime = 2 * time.Second

// errorInterval is the time between looks at a container that responds with errors. The leader may fail its release for
// them, so it must soon hear of a recovery. longestPause limits the time between requests to one that never did better.
const (
	errorInterval = 5 * time.Second
	longestPause  = 20 * time.Second
)

// prober asks a container until it responds well, and a new one for a while after that. Some programs respond once and
// then hang, as when a placeholder hands the port over. Others fail after minutes, while the leader watches their release.
type prober struct {
	// response is the result of the last round of requests, and took how long that round has lasted.
	response object.Response
	took     time.Duration
	// result gets the response of the round that is under way since began. It is nil between rounds.
	result chan probeResult
	began  time.Time
	// rounds counts those that have gone badly, and notBefore is when the next may begin.
	rounds    int
	notBefore time.Time
	// firstAsked is when the first round began.
	firstAsked time.Time
	// runsSince is when the task began to count as running. A good response is final [ready.DefaultLimit] later.
	runsSince time.Time
	// hasServed is set once it has responded well.
	hasServed bool
}

type probeResult struct {
	response object.Response
	took     time.Duration
}

// isDone reports whether no further request will be sent.
func (p *prober) isDone() bool {
	isFinal := p.response == object.RespondsWell && p.result == nil && time.Since(p.runsSince) >= ready.DefaultLimit
	return isFinal || p.response == object.NotAsked
}

// hasJustBegun reports whether it is too early to tell the user that there is no response.
func (p *prober) hasJustBegun() bool { return time.Since(p.firstAsked) < stallTime }

// next returns how the container responds so far, and begins another round if one is due. Ports that are not open are
// left out: a route with a wrong port must not keep the others down.
func (p *prober) next(ctx context.Context, box ServingContainer, d *demands, open Sockets) object.Response {
	select {
	case result := <-p.result:
		p.record(result)
	default:
	}
	probes := slices.DeleteFunc(slices.Clone(d.probes), func(c object.Check) bool {
		return !open.Serve(ServedPort{Number: c.Port, Address: d.address})
	})
	if len(probes) == 0 {
		return object.NotAsked
	}
	// Later on, a slow response is more likely to come from load.
	isNew := p.began.Sub(p.runsSince) < ready.DefaultMonitor
	hasStalled := isNew && p.response == object.RespondsWell && p.result != nil && time.Since(p.began) > stallTime+2*p.took
	if p.response == object.NotAsked || hasStalled {
		p.response = object.RespondsNot
	}
	isDue := p.result == nil && !time.Now().Before(p.notBefore)
	if isDue && !p.isDone() {
		p.begin(ctx, box, d, probes)
	}
	return p.response
}

func (p *prober) begin(ctx context.Context, box ServingContainer, d *demands, probes []object.Check) {
	result := make(chan probeResult, 1)
	began := time.Now()
	p.result = result
	p.began = began
	p.firstAsked = cmp.Or(p.firstAsked, began)
	address := d.address
	// The requests outlast this step of the task. They end with the container, or after probeTimeout.
	ctx = context.WithoutCancel(ctx)
	go func() {
		worst := object.RespondsWell
		for _, c := range probes {
			worst = max(worst, box.Probe(ctx, address, ServingCheck(c)))
		}
		result <- probeResult{response: worst, took: time.Since(began)}
	}()
}

// record ends a round. The pauses between rounds grow, because each error may be logged or raise an alert.
func (p *prober) record(result probeResult) {
	// The first good round may have waited while the program was loading, so its duration says nothing.
	if !p.runsSince.IsZero() {
		p.took = result.took
	}
	p.response = result.response
	p.result = nil
	var pause time.Duration
	switch {
	case p.response == object.RespondsWell: // the watch of the running task sets the pace
		p.hasServed = true
	case p.hasServed:
		pause = time.Second
	case p.response.IsError() && p.response != object.RespondsUnavailable: // a program that warms up should get its visitors soon
		p.rounds++
		pause = min(time.Duration(p.rounds)*checkInterval, longestPause)
	default:
		p.rounds++
		pause = min(time.Duration(p.rounds*p.rounds)*listenFirst, time.Second)
	}
	p.notBefore = time.Now().Add(pause)
}

// pause waits for some time, or until a round has ended.
func (p *prober) pause(ctx context.Context, wait time.Duration) error {
	select {
	case result := <-p.result:
		p.record(result)
	case <-time.After(wait):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}
