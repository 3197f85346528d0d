package rotationtest

import (
	"slices"
	"time"
)

type fault string

const (
	powerCut     fault = "power-cut"
	fullDisk     fault = "full-disk"
	pausedDisk   fault = "paused-disk"
	cutOutgoing  fault = "cut-outgoing"
	cutIncoming  fault = "cut-incoming"
	lostResponse fault = "lost-response"
	// managerDown lasts until all machines have lost power. In a swarm with one manager, the worker is down instead.
	managerDown fault = "manager-down"
)

// victims says which machines a fault strikes.
type victims string

const (
	theActor         victims = "the node that takes the step"
	theLeader        victims = "the leader"
	theUsersManager  victims = "the user's manager"
	theOtherManagers victims = "all managers but the user's"
	theFollowers     victims = "the followers"
	theAbsentManager victims = "the manager that has missed the rotations"
	allNodes         victims = "all nodes"
)

// faultState is the progress of the plan's fault.
type faultState struct {
	armed, struck bool
	// steps and responses count from the time at which the fault was armed.
	steps, responses int
	// leader led when the fault was armed.
	leader *machine
	// repair ends the fault at the time ends. It is nil unless the fault is in effect.
	repair *time.Timer
	ends   time.Time
	// restarting has the machines that the repair switches on.
	restarting []*machine
}

// arm starts to count steps.
func (w *world) arm() {
	leader := w.leader()
	w.locked(func() { w.fault = faultState{armed: true, leader: leader} })
}

func (w *world) leader() *machine {
	for _, m := range w.managers() {
		if a := m.serving(); a != nil && a.membership != nil && a.membership.Leading() == nil {
			return m
		}
	}
	return w.machines[0]
}

// stepLocked is called before each write to a disk, each request for a certificate or a change, and each request and
// response of the user. It starts the fault at the plan's step.
func (w *world) stepLocked(actor *machine, what string) {
	if !w.fault.armed || w.fault.struck {
		return
	}
	w.logf("step %d: %s %s", w.fault.steps, actor.name, what)
	if w.fault.steps == w.plan.Step && w.plan.Fault != lostResponse {
		w.result.struckAt = what
		w.strikeLocked(actor)
	}
	w.fault.steps++
}

// finishSteps gives a rotation the time for its last steps. If the plan's step is beyond them, the fault strikes now.
func (w *world) finishSteps() {
	for before, now := -1, 0; before != now; {
		before = now
		var struck bool
		w.locked(func() { struck = w.fault.struck })
		if struck {
			return
		}
		time.Sleep(200 * time.Millisecond)
		w.locked(func() { now = w.fault.steps })
	}
	w.locked(func() {
		if !w.fault.struck && w.plan.Fault != lostResponse {
			w.result.allSteps = w.fault.steps
			w.strikeLocked(w.fault.leader)
		}
	})
}

func (w *world) strikeLocked(actor *machine) {
	w.fault.struck = true
	struck := w.victims(actor)
	if w.plan.Fault == managerDown {
		w.takeDownLocked(struck[0])
		return
	}
	for _, m := range struck {
		w.logf("FAULT: %s on %s for %v", w.plan.Fault, m.name, w.plan.Duration)
		switch w.plan.Fault {
		case powerCut:
			w.cutPowerLocked(m)
		case fullDisk:
			m.diskFull = true
			m.logFull = w.plan.LogFull
		case pausedDisk:
			m.resumed = make(chan struct{})
		default:
			w.partitionLocked(m, struck)
		}
	}
	w.scheduleRepairLocked(w.plan.Duration)
}

// takeDownLocked switches off one machine that the quorum does not need.
func (w *world) takeDownLocked(m *machine) {
	if w.plan.Managers == 1 || w.plan.Rotation.missed {
		m = w.worker()
	}
	w.logf("FAULT: %s is down", m.name)
	m.powerOffLocked()
}

func (w *world) cutPowerLocked(m *machine) {
	if m.powered {
		m.powerOffLocked()
		w.fault.restarting = append(w.fault.restarting, m)
	}
}

// partitionLocked cuts one direction between m and the nodes that are no victims, or all others if all are victims.
func (w *world) partitionLocked(m *machine, struck []*machine) {
	for _, other := range w.members() {
		sameSide := slices.Contains(struck, other) && w.plan.Victims != allNodes
		switch {
		case other == m || sameSide:
		case w.plan.Fault == cutOutgoing:
			m.cutFrom[other] = true
		default:
			other.cutFrom[m] = true
		}
	}
}

// victims returns at least one machine.
func (w *world) victims(actor *machine) []*machine {
	allBut := func(spared *machine) []*machine {
		if w.plan.Managers == 1 {
			return []*machine{w.worker()}
		}
		return slices.DeleteFunc(slices.Clone(w.managers()), func(m *machine) bool { return m == spared })
	}
	switch w.plan.Victims {
	case theActor:
		return []*machine{actor}
	case theLeader:
		return []*machine{w.fault.leader}
	case theUsersManager:
		return []*machine{w.machines[w.plan.Manager]}
	case theAbsentManager:
		return []*machine{w.machines[w.plan.Absent]}
	case theOtherManagers:
		return allBut(w.machines[w.plan.Manager])
	case theFollowers:
		return allBut(w.fault.leader)
	default:
		return w.members()
	}
}

func (w *world) scheduleRepairLocked(after time.Duration) {
	if w.fault.repair == nil {
		w.fault.ends = time.Now().Add(after)
		w.fault.repair = time.AfterFunc(after, func() { w.locked(w.repairLocked) })
	}
}

func (w *world) repairLocked() {
	if w.fault.repair == nil {
		return
	}
	w.logf("the fault ends")
	w.fault.repair.Stop()
	w.fault.repair = nil
	for _, m := range w.machines {
		m.diskFull = false
		if m.resumed != nil {
			close(m.resumed)
			m.resumed = nil
		}
		clear(m.cutFrom)
	}
	for _, m := range w.machines {
		if m.process != nil {
			for c := range m.process.conns {
				c.setAlarmLocked()
			}
		}
	}
	for _, m := range w.fault.restarting {
		m.powerOnLocked()
	}
	w.fault.restarting = nil
}

// disarmLocked ends the fault for good, and leaves the machines off that it has switched off.
func (w *world) disarmLocked() {
	w.fault.armed = false
	w.fault.restarting = nil
	w.repairLocked()
}

// awaitRepair returns when the fault has ended by itself.
func (w *world) awaitRepair() {
	var ends time.Time
	w.locked(func() { ends = w.fault.ends })
	time.Sleep(time.Until(ends.Add(time.Nanosecond)))
}

// losesResponseLocked decides whether the user's next response is lost.
func (w *world) losesResponseLocked() bool {
	if !w.fault.armed || w.plan.Fault != lostResponse {
		return false
	}
	lost := w.plan.LostResponses>>w.fault.responses&1 == 1
	w.fault.responses++
	if lost {
		w.result.struckAt = "responds to the user"
	}
	return lost
}

// losesRenewalLocked decides whether the response to a node's request for a certificate is lost.
func (w *world) losesRenewalLocked(p *process) bool {
	if !w.fault.armed || w.plan.Fault != lostResponse {
		return false
	}
	lost := w.plan.LostRenewals>>p.renewals&1 == 1
	p.renewals++
	if !lost {
		return false
	}
	w.logf("FAULT: the response to %s is lost", p.name)
	w.result.struckAt = "issues a certificate"
	if w.plan.CutAfterLoss {
		time.AfterFunc(500*time.Millisecond, func() { w.locked(func() { w.cutPowerBrieflyLocked(p.machine) }) })
	}
	return true
}

func (w *world) cutPowerBrieflyLocked(m *machine) {
	if w.fault.armed {
		w.cutPowerLocked(m)
		w.scheduleRepairLocked(time.Second)
	}
}
