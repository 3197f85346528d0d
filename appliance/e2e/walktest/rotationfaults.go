package walktest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

// This file has the step rotate-under-fault, and its faults. A fault has to start while a request is in flight, but a
// walk is not safe for concurrent use. So only the request runs in another goroutine, and the walk's own starts the fault.

const rotationLosesNothing = "after a rotation under a fault, the user's keys unlock the managers, and the swarm recovers by itself"

const (
	// faultLength is how long a fault lasts after it has first made the user fail.
	faultLength = 5 * time.Second
	// rotationLimit is how long the user waits for a response. The server waits 5 seconds for managers that lag.
	rotationLimit = 12 * time.Second
)

// The moments that are not a delay after the start of the rotation.
const (
	beforeRequest = "before"
	afterResponse = "response" // to the first request that changes something
)

const lostResponse = "lost-response"

// Links is a [World] whose network can fail in one direction, and whose API can be used without an HTTP client.
type Links interface {
	// Cut drops the packets that one machine sends to another, until the next call of [World.Isolate].
	Cut(from, to string)
	// DialAPI connects to a machine's socket.
	DialAPI(ctx context.Context, machine string) (net.Conn, error)
}

// rotationFault is a fault of one or more managers. stop may be called while they are off.
type rotationFault struct {
	name  string
	start func(r *rotation, victim string) (stop func())
	// isBrief is set if the fault stops before the user's next attempt.
	isBrief bool
}

func rotationFaults() []rotationFault {
	switchOff := func(r *rotation, victim string) func() {
		r.cutPower(victim)
		return func() {}
	}
	return []rotationFault{
		{name: "power-cut", start: switchOff, isBrief: true},
		{name: "down", start: switchOff},
		{name: "full-disk", start: func(r *rotation, victim string) func() {
			r.world.Fill(victim, true)
			return func() { r.world.Fill(victim, false) }
		}},
		{name: "paused-disk", start: func(r *rotation, victim string) func() { return r.world.(RealDisks).PauseDisk(victim) }},
		{name: "cut-in", start: func(r *rotation, victim string) func() { return r.cutOneWay(r.names, []string{victim}) }},
		{name: "cut-out", start: func(r *rotation, victim string) func() { return r.cutOneWay([]string{victim}, r.names) }},
		{name: lostResponse}, // see send and command
	}
}

func (w *walk) cutOneWay(senders, receivers []string) (heal func()) {
	for _, from := range senders {
		for _, to := range receivers {
			if from != to {
				w.world.(Links).Cut(from, to)
			}
		}
	}
	return func() { w.world.Isolate(nil) }
}

func rotationStep() step {
	var methods, faults []string
	for _, m := range rotationMethods() {
		methods = append(methods, m.name)
	}
	for _, f := range rotationFaults() {
		faults = append(faults, f.name)
	}
	victims := oneOf("leader", "follower", "followers", "all")
	moments := oneOf(beforeRequest, "1ms", "3ms", "10ms", "30ms", "100ms", "300ms", afterResponse)
	return step{
		name: "rotate-under-fault", args: []argument{oneOf(methods...), oneOf(faults...), victims, moments},
		applies: hasManagers(1), do: rotateUnderFault,
	}
}

// hasManagers is the condition of steps that need real nodes, and at least n managers.
func hasManagers(n int) func(*walk, []string) bool {
	return func(w *walk, _ []string) bool {
		_, hasDisks := w.world.(RealDisks)
		_, hasLinks := w.world.(Links)
		return hasDisks && hasLinks && len(aManager(w.names)) >= n
	}
}

// rotation is the state of one step rotate-under-fault.
type rotation struct {
	*walk
	method  rotationMethod
	fault   rotationFault
	victims []string
	moment  string

	// keys are all unlock keys that the user holds, newest first. current is the swarm's, as far as the user knows.
	keys    []string
	current string
	// mayKeepKey is set if the user has fetched the key after a failure, and has not repeated the rotation.
	mayKeepKey bool
	// token is the join token that the user has received.
	token string

	// due fires when the fault is to start. It is nil if the moment is not a delay.
	due     <-chan time.Time
	started bool
	// stops has a function for each victim while the fault lasts.
	stops []func()
	// failedAt is the time of the user's first failure during the fault.
	failedAt time.Time
	failures int
	// lost has the routes that have lost a response. Each loses only its first.
	lost map[string]bool
	// noted has the last line in the journal about each manager.
	noted map[string]string
	// lockedOut is set if the user could not unlock a victim after the fault.
	lockedOut error
}

func rotateUnderFault(w *walk, args []string) error {
	methods, faults := rotationMethods(), rotationFaults()
	r := &rotation{walk: w, moment: args[3], lost: map[string]bool{}, noted: map[string]string{}}
	r.method = methods[slices.IndexFunc(methods, func(m rotationMethod) bool { return m.name == args[0] })]
	r.fault = faults[slices.IndexFunc(faults, func(f rotationFault) bool { return f.name == args[1] })]
	return w.betweenMends(rotationLosesNothing, func() error { return r.check(args[2]) })
}

func (r *rotation) check(victims string) error {
	before, err := r.recordSwarm()
	if err != nil {
		return err
	}
	if !r.method.startsUnlocked {
		if r.current, err = r.lockManagers(); err != nil {
			return err
		}
		r.save(r.current)
	}
	oldKey := r.current
	old, err := get[swarmReply](r.walk, r.desk, cmp.Or(r.method.changes, workerTokenPath))
	if err != nil {
		return err
	}
	r.victims = r.chooseManagers(victims)
	defer r.stopFault() // after a failure
	if err := r.rotate(); err != nil {
		return err
	}
	if err := r.restartAll(); err != nil {
		return err
	}
	if err := r.awaitRecovery(before); err != nil {
		return err
	}
	return r.await(returnTime, func() error { return r.checkRotated(old.Token, oldKey) })
}

// rotate runs the rotation under the fault. The fault is still in place afterwards, unless it has blocked the user.
func (r *rotation) rotate() error {
	if r.moment == beforeRequest {
		r.startFault()
	} else if delay, err := time.ParseDuration(r.moment); err == nil {
		r.due = time.After(delay)
	}
	if err := r.method.do(r); err != nil {
		return errors.Join(r.lockedOut, fmt.Errorf("the user cannot finish the rotation: %w", err))
	}
	if !r.started && r.due != nil {
		<-r.due // the managers may still be re-encrypting their files
	}
	r.startFault()
	r.repairIfDue()
	return r.lockedOut
}

func (r *rotation) startFault() {
	if r.started {
		return
	}
	r.started = true
	if r.fault.name == lostResponse {
		return
	}
	clear(r.episode.serving)
	for _, name := range r.victims {
		r.harm(name)
		r.noteAbsence(name)
		r.stops = append(r.stops, r.fault.start(r, name))
	}
	r.note("%s starts on %v", r.fault.name, r.victims)
}

func (r *rotation) stopFault() {
	for _, stop := range r.stops {
		stop()
	}
	r.stops = nil
}

// repairIfDue stops a fault that blocks the user. That takes two failures, so that the request which follows a failed
// rotation meets the fault too.
func (r *rotation) repairIfDue() {
	blocks := r.failures >= 2 && time.Since(r.failedAt) >= faultLength
	if isDue := blocks || r.fault.isBrief; r.stops == nil || !isDue {
		return
	}
	r.note("%s stops", r.fault.name)
	r.stopFault()
	for _, name := range r.victims {
		r.start(name)
		r.lockedOut = errors.Join(r.lockedOut, r.unlockWith(name, r.keys...))
	}
}

// restartAll cuts the power of all managers before they can catch up, and unlocks them with the user's keys.
func (r *rotation) restartAll() error {
	managers := aManager(r.names)
	if r.fault.name == "paused-disk" {
		r.stopFault() // a process that waits for its disk cannot be killed
	}
	for _, name := range managers {
		r.cutPower(name)
	}
	r.stopFault()
	for _, name := range managers {
		r.start(name)
	}
	locked := slices.DeleteFunc(slices.Clone(managers), func(name string) bool { return r.unlockWith(name, r.current) == nil })
	if 2*len(locked) >= len(managers) {
		return fmt.Errorf("the current key does not unlock a majority: %v stay locked", locked)
	}
	for _, name := range locked {
		if err := r.unlockWith(name, r.keys...); err != nil {
			return err
		}
	}
	return nil
}

// try makes one attempt. After a failure, the user turns to the next manager.
func (r *rotation) try(attempt func() error) error {
	r.repairIfDue()
	err := attempt()
	if err == nil {
		return nil
	}
	if r.stops != nil {
		if r.failures == 0 {
			r.failedAt = time.Now()
		}
		r.failures++
	}
	managers := aManager(r.names)
	r.desk = managers[(slices.Index(managers, r.desk)+1)%len(managers)]
	return err
}

func (r *rotation) retry(attempt func() error) error {
	return r.await(patience, func() error { return r.try(attempt) })
}

// inFlight runs call, which must not change the walk, and starts the fault if its moment comes meanwhile.
func (r *rotation) inFlight(isChange bool, call func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		call()
	}()
	select {
	case <-r.due:
		r.startFault()
		<-done
	case <-done:
	}
	if isChange && r.moment == afterResponse {
		r.startFault()
	}
}

// loses reports whether a route's response is to be lost now, and how long after the request the client goes away.
// At the moment afterResponse, the client reads the response and drops it, which the server cannot notice.
func (r *rotation) loses(route string) (isLost bool, after time.Duration) {
	if r.fault.name != lostResponse || r.lost[route] {
		return false, rotationLimit
	}
	r.lost[route] = true
	if r.moment == afterResponse {
		return true, rotationLimit
	}
	after, _ = time.ParseDuration(r.moment) // zero for beforeRequest
	return true, after
}

var errResponseLost = errors.New("the response is lost")

// command runs skep at the current manager. A lost response interrupts it, and the user keeps its output.
func (r *rotation) command(args ...string) (out string, err error) {
	isLost, limit := r.loses("skep")
	ctx, cancel := context.WithTimeout(r.ctx, limit)
	defer cancel()
	r.inFlight(true, func() { out, err = r.world.Run(ctx, r.desk, args...) })
	if isLost {
		err = errResponseLost
	}
	r.note("%s$ skep %s\n  %s (error: %v)", r.desk, strings.Join(args, " "), strings.TrimSpace(out), err)
	return out, err
}

// send sends a request to the current manager, and decodes the response into reply unless that is nil.
func (r *rotation) send(method, path, body string, reply any) error {
	ctx, cancel := context.WithTimeout(r.ctx, rotationLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://skep"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	isChange := method == http.MethodPost || strings.Contains(path, "unlock")
	var isLost bool
	var after time.Duration
	if isChange {
		isLost, after = r.loses(req.URL.Path)
	}
	var text []byte
	r.inFlight(isChange, func() {
		if isLost && r.moment != afterResponse {
			err = r.abandon(req, after)
		} else {
			text, err = r.receive(req)
		}
	})
	if err == nil && isLost {
		err = errResponseLost
	}
	r.noteOnce(fmt.Sprintf("%s %s (error: %v)", method, path, err))
	if err != nil || reply == nil {
		return err
	}
	return json.Unmarshal(text, reply)
}

// noteOnce skips a manager's repeated responses, which would push the start of the step out of the journal.
func (r *rotation) noteOnce(line string) {
	if r.noted[r.desk] != line {
		r.noted[r.desk] = line
		r.note("%s: %s", r.desk, line)
	}
}

func (r *rotation) receive(req *http.Request) ([]byte, error) {
	resp, err := r.world.API(r.desk).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(text)))
	}
	return text, err
}

// abandon sends a request, and closes the connection after a delay without having read from it.
func (r *rotation) abandon(req *http.Request, delay time.Duration) error {
	conn, err := r.world.(Links).DialAPI(req.Context(), r.desk)
	if err != nil {
		return err
	}
	defer conn.Close()
	err = req.Write(conn)
	<-time.After(delay)
	return err
}
