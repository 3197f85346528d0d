package rotationtest

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// rotation is something that the user does to the swarm.
type rotation struct {
	name string
	run  func(*user)
	// autolock is the swarm's setting before the rotation. Nil means that the seed decides.
	autolock *bool
	// steps is a little more than the number of steps that each manager adds to the rotation.
	steps int
	// missed is set if one manager is down for the rotation, and is needed afterwards.
	missed bool
}

func (r rotation) String() string { return r.name }

// The numbers of rotations and faults have no common divisor, so consecutive seeds go through all pairs.
var (
	rotations = []rotation{
		{name: "worker-token", run: func(u *user) { u.rotateToken("worker") }, steps: 3},
		{name: "manager-token", run: func(u *user) { u.rotateToken("manager") }, steps: 3},
		{name: "autolock-on", run: func(u *user) { u.sendOwnKey("/skep/swarm/autolock") }, autolock: new(false), steps: 30},
		{name: "autolock-on-docker", run: (*user).lockWithDocker, autolock: new(false), steps: 40},
		{name: "key-sent", run: func(u *user) { u.sendOwnKey("/skep/swarm/rotate/unlock-key") }, autolock: new(true), steps: 30},
		{name: "key-returned", run: (*user).rotateKey, autolock: new(true), steps: 40},
		{name: "key-docker", run: (*user).rotateKeyWithDocker, autolock: new(true), steps: 40},
		{name: "autolock-off", run: (*user).turnAutolockOff, autolock: new(true), steps: 30},
		{name: "ca", run: (*user).rotateCA, steps: 40},
		{name: "ca-missed", run: (*user).missRotations, steps: 8, missed: true},
		{name: "ca-missed-then-needed", run: (*user).missRotationsThenLoseManager, steps: 50, missed: true},
	}
	faults = []fault{powerCut, fullDisk, pausedDisk, cutOutgoing, cutIncoming, lostResponse, managerDown}
)

// plan has what a seed decides. The order in which goroutines run, and the nodes' random numbers, differ in each run.
type plan struct {
	Seed     uint64
	Managers int
	Autolock bool
	Rotation rotation
	// Missed is the number of CA rotations that the manager with the index Absent misses.
	Missed, Absent int

	Fault    fault
	Victims  victims
	Step     int
	Duration time.Duration
	// LogFull is set if a full disk also fails the writes of the Raft log.
	LogFull bool
	// LostResponses has a bit for each of the user's first responses that is lost. LostRenewals has the same for the
	// renewals of each node. With CutAfterLoss, a node also loses power before it can repeat a renewal.
	LostResponses, LostRenewals uint
	CutAfterLoss                bool

	// Manager is the index of the manager that the user talks to. If the user Roams, each request goes to the next one.
	Manager int
	Roams   bool
	Timeout time.Duration
	// GivesUp is set if the user stops at the first request that fails, instead of repeating it.
	GivesUp bool

	// Linger is the time between the user's last request and the power cut of all machines. With AwaitRepair, it starts
	// when the fault has ended. With Tidies, the user then checks whether the old key is still needed.
	Linger              time.Duration
	AwaitRepair, Tidies bool
	// CutBeforeReturn is set if all machines lose power before the absent manager returns.
	CutBeforeReturn bool
}

func newPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 0))
	oneIn := func(n int) bool { return rng.IntN(n) == 0 }
	p := plan{
		Seed: seed, Rotation: rotations[seed%uint64(len(rotations))], Fault: faults[seed%uint64(len(faults))],
		Managers: pick(rng, 1, 3, 3, 3, 3, 3, 3, 3, 3, 5), Autolock: oneIn(3),

		Victims:  pick(rng, theActor, theActor, theLeader, theUsersManager, theOtherManagers, theFollowers, theFollowers, allNodes),
		Duration: pick(rng, 300*time.Millisecond, 2*time.Second, 6*time.Second, 6*time.Second, 25*time.Second),
		LogFull:  oneIn(3), LostResponses: 1 + rng.UintN(7), LostRenewals: rng.UintN(8), CutAfterLoss: oneIn(2),

		Roams: oneIn(4), Timeout: pick(rng, time.Second, 5*time.Second, time.Minute), GivesUp: oneIn(4),

		Linger:      pick(rng, 0, 3*time.Millisecond, 20*time.Millisecond, time.Second, 3*time.Second),
		AwaitRepair: oneIn(2), Tidies: oneIn(2), CutBeforeReturn: oneIn(2),
	}
	if p.Rotation.autolock != nil {
		p.Autolock = *p.Rotation.autolock
	}
	if p.Rotation.missed {
		p.Managers = max(p.Managers, 3)
		p.Missed = pick(rng, 1, 1, 1, 1, 1, 1, 2, 2, 3, 20)
		p.Absent = rng.IntN(p.Managers)
		p.GivesUp = false
	}
	if p.Rotation.name == "ca-missed" && oneIn(2) {
		p.Victims = theAbsentManager
	}
	p.Manager = rng.IntN(p.Managers)
	// The steps up to the first commit get more seeds: a fault there leaves the outcome of the request unknown.
	p.Step = rng.IntN(3 + p.Managers*pick(rng, 2, p.Rotation.steps, p.Rotation.steps))
	return p
}

func (p plan) name() string { return fmt.Sprintf("%d,%s,%s", p.Seed, p.Rotation, p.Fault) }

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }
