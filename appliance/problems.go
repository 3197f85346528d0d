package appliance

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"skep/admin/engine/swarmcheck"
	"skep/admin/problems"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/appliance/manager/rebalancer"
	"skep/appliance/membership/managerrole"
	"skep/appliance/migrateapi"
	"skep/appliance/nodeapi"
	"skep/appliance/nodecheck"
	"skep/appliance/nodefile"
	"skep/appliance/notify"
	"skep/appliance/openports"
	"skep/appliance/status"
	"skep/store"
)

// diagnosis finds the problems of the other parts, and reports them.
type diagnosis struct {
	machine   *machine
	member    *member
	front     *front
	admission *admission
	audits    *auditLogs
	network   *netStack
	images    *imageParts
	workloads *workloads
	logger    *slog.Logger

	// files has the problems that are found by reading the disks.
	files status.LastKnown[[]problems.Problem]
	// added find the problems of the features.
	added   []func(problems.Facts) []problems.Problem
	stopped status.LastKnown[[]problems.StoppedContainer]
	bypass  openports.Bypass
	clocks  status.ClockOffsets
	// reporter sends the node's problems to the leader, through reports.
	reporter *status.Reporter
	reports  *status.Exchange
}

// examine adds what this node knows of itself, and the problems of its parts.
func (d *diagnosis) examine(f *problems.Facts) {
	m, reach, disks := d.member.membership, d.reachability(), d.disks()
	f.Self = problems.Self{
		Name: d.machine.host.Name(), Image: d.machine.system != nil, Rehearsal: m.Rehearsal(), Alone: d.reporter.Isolated(),
		RecoveryAdvice: m.Recovery().Advice(), RouterAdvice: nodecheck.RouterAdvice(reach.Lacked),
	}
	f.Accepted = d.reporter.Accepted()
	ports := &openports.Survey{Name: d.machine.host.Name, Own: d.network.Own, Plane: d.network.Plane}
	f.Own = problems.Brief(
		reach.Problems(*f),
		problems.OfDisks(*f, disks),
		nodecheck.OldImages(d.machine.room.Failure()),
		nodecheck.SlowDisk(m.SlowDisk()),
		nodecheck.ControlGroups(status.NoCgroups()),
		nodecheck.BrokenCDI(d.machine.host.Devices().Broken),
		nodecheck.DataPort(d.network.Plane.TakenPort()),
		nodecheck.Clocks(d.clocks.Ahead()),
		nodecheck.Certificate(*f, d.member.certificate()),
		d.machine.flaws.Problems(), hostos.Problems(), d.addresses().Problems(), d.images.copies.Problems(), d.bypass.Problems(ports),
	)
	for _, find := range d.added {
		f.Own = append(f.Own, find(*f)...)
	}
	lost := m.UnreachedManagers()
	f.Own = slices.Concat(f.Own,
		nodecheck.LostManagers(lost),
		nodecheck.RelayedManagers(d.network.Plane.RelayedManagers(), lost),
		nodecheck.OldSystem(hostos.KernelDate(), f.Now),
		nodecheck.Fallbacks(d.workloads.tasks.Fallbacks()),
		nodecheck.CollidingBridges(d.network.Own.BridgeSubnets(), d.machine.links.routing().Subnets),
		nodecheck.OnlyIPv6(d.network.offline()),
		nodecheck.Unreached(d.network.Plane.Unreached()),
		// A disk that hangs must not keep the node from reporting just that.
		d.files.Get(func() []problems.Problem { return d.readFiles(disks) }),
	)
}

// readFiles returns the problems for which a disk is read, or a lock taken that is held during writes.
func (d *diagnosis) readFiles(disks []problems.Disk) []problems.Problem {
	containers := d.workloads.containers
	brief := problems.Brief(
		nodecheck.OutOfMemory(containers.OutOfMemory()),
		nodecheck.Damaged(d.machine.dir.Damaged()),
		nodecheck.Lost(slices.Concat(d.machine.lost, containers.Warnings())),
		nodecheck.UnsentLogs(containers.LogProblems()),
		nodecheck.EarlierState(d.machine.dir.Glob(managerrole.EarlierPrefix+"*")),
		nodecheck.Strays(d.workloads.volumes.Strays()),
		migrateapi.Problems(d.machine.dir.Join("migrate")),
		d.admission.access.Problems(d.front.Admits),
		d.machine.nextBoot.Problems(),
		d.images.pulls.Problems(time.Now(), d.images.store.Complete),
	)
	return slices.Concat(brief,
		nodecheck.LargeAudit(d.audits.size(), disks),
		nodecheck.DockerMounts(containers.MisleadingMounts()),
		nodecheck.Failing(containers.Failing()), // last, because a report is cut at its end
	)
}

func (d *diagnosis) reachability() nodecheck.Reachability {
	r := nodecheck.Reachability{Gossip: d.network.Gossip.Failure(), Foreign: d.network.Gossip.Foreign()}
	if a, isLacked := d.member.membership.LackedAddress(); isLacked {
		r.Lacked = &a
	}
	if !upgrade.OnImage() { // there the node reads a copy
		r.NodeFile = d.machine.dir.NodeFile()
	}
	return r
}

// swarmChecks returns the checks of the swarm that need more of this node than its copy of the state.
func (d *diagnosis) swarmChecks() []swarmcheck.Check {
	return []swarmcheck.Check{notify.Problems, func(f problems.Facts, s *store.Snapshot) []problems.Problem {
		return slices.Concat(
			nodecheck.OtherSwarms(f, d.member.membership.OtherSwarms()),
			swarmcheck.CollidingOverlays(s, d.member.membership.Routed),
			swarmcheck.Crowded(f, rebalancer.Crowded(s, f.Now)),
		)
	}}
}

// watchDisks watches the file systems with the node's data until ctx ends.
func (d *diagnosis) watchDisks(ctx context.Context) error {
	d.machine.disks.Logger = d.logger.With("part", "disks")
	d.machine.disks.Changed = d.member.refreshDescription
	d.machine.disks.IsLow = func(was bool) bool {
		return d.member.unlocked.Load() && d.machine.room.IsLow(d.machine.dir.Join("images"), was)
	}
	d.machine.disks.Folders = func() []string {
		if !d.member.unlocked.Load() {
			return nil
		}
		return d.workloads.containers.LastingFolders()
	}
	err := d.machine.disks.Run(ctx)
	if errors.Is(err, status.ErrVolumesReturned) {
		return errors.Join(err, nodefile.ErrRestart)
	}
	return err
}

// newReporter returns the part that sends this node's problems to the leader.
func (d *diagnosis) newReporter() *status.Reporter {
	directories := new(status.HostPaths)
	return &status.Reporter{
		Session: func() status.Session {
			s := d.member.membership.Stats()
			if s == nil {
				return status.Session{}
			}
			return status.Session{Member: true, Connected: s.Connected, Count: s.Sessions}
		},
		Find: func(ctx context.Context) []problems.Problem {
			f := problems.Facts{Now: time.Now(), Info: d.member.membership.Info(ctx), Network: new(d.network.Plane.Health(ctx)), Memory: &d.reports.Memory}
			d.examine(&f)
			return problems.Own(f)
		},
		Send: func(ctx context.Context, r *status.Report) (*status.Receipt, error) {
			receipt, err := d.reports.Send(ctx, r)
			if err == nil {
				_ = d.admission.revoked.Add(receipt.Revoked) // they hold, and are saved with the next receipt
				d.admission.access.Expect(receipt.Users)
			}
			return receipt, err
		},
		HasVolume: func(ctx context.Context, name string) bool {
			if d.machine.disks.Expected.Missing(name) != "" {
				return true // it may return with its disk
			}
			if filepath.IsAbs(name) {
				return !directories.Gone(ctx, d.workloads.dockerPaths().Source(name))
			}
			return !directories.Lacks(ctx, name, func() bool { return !d.workloads.hasVolume(ctx, name) })
		},
		Logger: d.logger.With("part", "reports"),
	}
}

func (d *diagnosis) startsFile() status.StartsFile {
	return status.StartsFile{Path: d.machine.dir.Join("problems"), Memory: &d.reports.Memory, Logger: d.logger}
}

// notifier returns the part that posts the swarm's problems.
func (n *node) notifier() *notify.Service {
	return &notify.Service{
		Name: n.machine.host.Name,
		Role: func() (leads, hasLeader bool) {
			s := n.member.membership.Stats()
			if s == nil || s.Raft == nil {
				return false, false
			}
			return s.Raft.Leading, s.Raft.HasLeader
		},
		Facts:  func(ctx context.Context) problems.Facts { return n.api.Facts(ctx, n.member.membership.Info(ctx)) },
		Logger: n.logger.With("part", "notify"),
	}
}

// addresses returns the part that answers for this node's cards and floating addresses.
func (d *diagnosis) addresses() nodeapi.AddressNode {
	section := d.machine.file.Config().Admin
	section.Listen = d.front.listening
	return nodeapi.AddressNode{Cards: d.network.Cards, Troubles: d.network.Floating.Troubles, NoSites: d.network.Proxy.NoSites, Admin: section}
}
