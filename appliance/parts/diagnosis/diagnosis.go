// Package diagnosis is the part of a node that asks the other parts for their problems, and reports them to the leader.
package diagnosis

import (
	"cmp"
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
	"skep/appliance/parts"
	"skep/appliance/parts/access"
	"skep/appliance/parts/front"
	"skep/appliance/parts/imagestore"
	"skep/appliance/parts/machine"
	"skep/appliance/parts/member"
	"skep/appliance/parts/network"
	"skep/appliance/parts/workloads"
	"skep/appliance/status"
	"skep/appliance/users"
	"skep/exec/reexec"
	"skep/store"
)

// Subjects are the parts whose problems are found.
type Subjects struct {
	Machine   *machine.Machine
	Member    *member.Member
	Front     *front.Front
	Admission *access.Admission
	Audits    *access.AuditLogs
	Network   *network.Network
	Images    *imagestore.Images
	Workloads *workloads.Workloads
}

// Diagnosis finds the problems of the other parts, and reports them.
type Diagnosis struct {
	Subjects
	logger *slog.Logger

	// files has the problems that are found by reading the disks.
	files status.LastKnown[[]problems.Problem]
	// Added find the problems of the features.
	Added   []func(problems.Facts) []problems.Problem
	stopped status.LastKnown[[]problems.StoppedContainer]
	bypass  openports.Bypass
	clocks  status.ClockOffsets
	// Reporter sends the node's problems to the leader, through reports.
	Reporter *status.Reporter
	Reports  *status.Exchange
}

// New returns the diagnosis of the given parts, which need not be open yet.
func New(of Subjects, logger *slog.Logger) *Diagnosis {
	return &Diagnosis{Subjects: of, logger: logger}
}

// Open begins the exchange of problems with the leader. Each node's reporter sends its own, and the leader's reply has a
// digest of the users that the node should admit, so the node notices changes. swarmFacts serves the leader's side.
func (d *Diagnosis) Open(swarmFacts func(context.Context) problems.Facts) {
	d.Reporter = d.newReporter()
	d.Reports = &status.Exchange{Membership: d.Member.Membership, Facts: swarmFacts, UsersStamp: users.Stamp, Logger: d.logger}
	d.startsFile().Load() // when the present problems began, from before this process started
}

// Loops returns the loops of an unlocked node.
func (d *Diagnosis) Loops() []parts.Loop {
	return []parts.Loop{
		parts.NewLoop("clocks", func(ctx context.Context) error { return d.clocks.Run(ctx, d.Member.Membership) }),
		parts.NewLoop("reports", d.Reporter.Run),
		parts.NewLoop("starts of problems", d.startsFile().Run),
	}
}

// Examine adds what this node knows of itself, and the problems of its parts.
func (d *Diagnosis) Examine(f *problems.Facts) {
	m, reach, disks := d.Member.Membership, d.reachability(), d.disks()
	f.Self = problems.Self{
		Name: d.Machine.Host.Name(), Image: d.Machine.System != nil, Rehearsal: m.Rehearsal(), Alone: d.Reporter.Isolated(),
		RecoveryAdvice: m.Recovery().Advice(), RouterAdvice: nodecheck.RouterAdvice(reach.Lacked),
	}
	f.Acknowledged = d.Reporter.Acknowledged()
	ports := &openports.Survey{Name: d.Machine.Host.Name, Own: d.Network.Own, Plane: d.Network.Plane}
	f.Own = problems.Brief(
		reach.Problems(*f),
		problems.OfDisks(*f, disks),
		nodecheck.OldImages(d.Machine.Room.Failure()),
		nodecheck.SlowDisk(m.SlowDisk()),
		nodecheck.ControlGroups(status.NoCgroups()),
		nodecheck.Runtime(reexec.CheckKernel(), reexec.CheckBuild()),
		nodecheck.BrokenCDI(d.Machine.Host.Devices().Broken),
		nodecheck.DataPort(d.Network.Plane.TakenPort()),
		nodecheck.Clocks(d.clocks.Ahead()),
		nodecheck.Certificate(*f, d.Member.Certificate()),
		d.Machine.Flaws.Problems(), hostos.Problems(), d.Addresses().Problems(), d.Images.Copies.Problems(), d.bypass.Problems(ports),
	)
	for _, find := range d.Added {
		f.Own = append(f.Own, find(*f)...)
	}
	lost := m.UnreachedManagers()
	f.Own = slices.Concat(f.Own,
		nodecheck.LostManagers(lost),
		nodecheck.RelayedManagers(d.Network.Plane.RelayedManagers(), lost),
		nodecheck.OldSystem(hostos.KernelDate(), f.Now),
		nodecheck.Fallbacks(d.Workloads.Tasks.Fallbacks()),
		nodecheck.CollidingBridges(d.Network.Own.BridgeSubnets(), d.Machine.Links.Routing().Subnets),
		nodecheck.OnlyIPv6(d.Network.Offline()),
		nodecheck.Unreached(d.Network.Plane.Unreached()),
		// A disk that hangs must not keep the node from reporting just that.
		d.files.Get(func() []problems.Problem { return d.readFiles(disks) }),
	)
}

// readFiles returns the problems for which a disk is read, or a lock taken that is held during writes.
func (d *Diagnosis) readFiles(disks []problems.Disk) []problems.Problem {
	containers := d.Workloads.Containers
	brief := problems.Brief(
		nodecheck.OutOfMemory(containers.OutOfMemory()),
		nodecheck.Damaged(d.Machine.Dir.Damaged()),
		nodecheck.Lost(slices.Concat(d.Machine.Lost, containers.Warnings())),
		nodecheck.UnsentLogs(containers.LogProblems()),
		nodecheck.EarlierState(d.Machine.Dir.Glob(managerrole.EarlierPrefix+"*")),
		nodecheck.Strays(d.Workloads.Volumes.Strays()),
		migrateapi.Problems(d.Machine.Dir.Join("migrate")),
		d.Admission.Access.Problems(d.Front.Admits),
		d.Machine.NextBoot.Problems(),
		d.Images.Pulls.Problems(time.Now(), d.Images.Store.Complete),
	)
	return slices.Concat(brief,
		nodecheck.LargeAudit(d.Audits.Size(), disks),
		nodecheck.DockerMounts(containers.MisleadingMounts()),
		nodecheck.KilledWhileWriting(containers.KilledDuringWrites()),
		nodecheck.Failing(containers.Failing()), // last, because a report is cut at its end
	)
}

func (d *Diagnosis) reachability() nodecheck.Reachability {
	r := nodecheck.Reachability{Gossip: d.Network.Gossip.Failure(), Foreign: d.Network.Gossip.Foreign()}
	if a, isLacked := d.Member.Membership.LackedAddress(); isLacked {
		r.Lacked = &a
	}
	if !upgrade.OnImage() { // there the node reads a copy
		r.NodeFile = d.Machine.Dir.NodeFile()
	}
	return r
}

// SwarmChecks returns the checks of the swarm that need more of this node than its copy of the state.
func (d *Diagnosis) SwarmChecks() []swarmcheck.Check {
	return []swarmcheck.Check{notify.Problems, func(f problems.Facts, s *store.Snapshot) []problems.Problem {
		return slices.Concat(
			nodecheck.OtherSwarms(f, d.Member.Membership.OtherSwarms()),
			swarmcheck.CollidingOverlays(s, d.Member.Membership.Routed),
			swarmcheck.Crowded(f, rebalancer.Crowded(s, f.Now)),
		)
	}}
}

// WatchDisks watches the file systems with the node's data until ctx ends.
func (d *Diagnosis) WatchDisks(ctx context.Context) error {
	d.Machine.Disks.Logger = d.logger.With("part", "disks")
	d.Machine.Disks.Changed = d.Member.RefreshDescription
	d.Machine.Disks.IsLow = func(was bool) bool {
		return d.Member.Unlocked.Load() && d.Machine.Room.IsLow(d.Machine.Dir.Join("images"), was)
	}
	d.Machine.Disks.Folders = func() []string {
		if !d.Member.Unlocked.Load() {
			return nil
		}
		return d.Workloads.Containers.LastingFolders()
	}
	err := d.Machine.Disks.Run(ctx)
	if errors.Is(err, status.ErrVolumesReturned) {
		return errors.Join(err, nodefile.ErrRestart)
	}
	return err
}

// newReporter returns the part that sends this node's problems to the leader.
func (d *Diagnosis) newReporter() *status.Reporter {
	directories := new(status.HostPaths)
	return &status.Reporter{
		Session: func() status.Session {
			s := d.Member.Membership.Stats()
			if s == nil {
				return status.Session{}
			}
			return status.Session{Member: true, Connected: s.Connected, Count: s.Sessions}
		},
		Find: func(ctx context.Context) []problems.Problem {
			f := problems.Facts{Now: time.Now(), Info: d.Member.Membership.Info(ctx), Network: new(d.Network.Plane.Health(ctx)), Memory: &d.Reports.Memory}
			d.Examine(&f)
			return problems.Own(f)
		},
		Send: func(ctx context.Context, r *status.Report) (*status.Receipt, error) {
			receipt, err := d.Reports.Send(ctx, r)
			if err == nil {
				_ = d.Admission.Revoked.Add(receipt.Revoked) // they hold, and are saved with the next receipt
				d.Admission.Access.Expect(receipt.Users)
			}
			return receipt, err
		},
		HasVolume: func(ctx context.Context, name string) bool {
			if d.Machine.Disks.Expected.Missing(name) != "" {
				return true // it may return with its disk
			}
			if filepath.IsAbs(name) {
				return !directories.Gone(ctx, d.Workloads.DockerPaths().Source(name))
			}
			return !directories.Lacks(ctx, name, func() bool { return !d.Workloads.HasVolume(ctx, name) })
		},
		Logger: d.logger.With("part", "reports"),
	}
}

func (d *Diagnosis) startsFile() status.StartsFile {
	return status.StartsFile{Path: d.Machine.Dir.Join("problems"), Memory: &d.Reports.Memory, Logger: d.logger}
}

// Addresses returns the part that answers for this node's cards and floating addresses.
func (d *Diagnosis) Addresses() nodeapi.AddressNode {
	section := d.Machine.File.Config().Admin
	section.Listen = d.Front.Listening
	return nodeapi.AddressNode{Cards: d.Network.Cards, Troubles: d.Network.Floating.Troubles, NoSites: d.Network.Proxy.NoSites, Admin: section}
}

// disks returns the node's disks for status, with what was deleted from them and what the user could delete.
func (d *Diagnosis) disks() []problems.Disk {
	disks := status.WithDeletions(d.Machine.Growth.Foresee(d.Machine.Disks.List()), d.Machine.Room, time.Now())
	if i := status.DiskOf(disks, d.Machine.Dir.Join("containers")); i >= 0 && (disks[i].Short || disks[i].FullIn > 0) {
		disks[i].Stopped = d.stopped.Get(d.stoppedContainers) // the first measurement may take long
	}
	return disks
}

func (d *Diagnosis) stoppedContainers() (all []problems.StoppedContainer) {
	ctx := context.Background() //nolint:forbidigo // the measurement outlasts the request that began it, and serves the next
	for name, u := range d.Workloads.Containers.StoppedContainers(ctx) {
		all = append(all, problems.StoppedContainer{Name: name, Bytes: uint64(u.Bytes), Files: uint64(u.Files)})
	}
	// A file counts as a block, so that a container that has used up the inodes is among the first.
	weight := func(c problems.StoppedContainer) uint64 { return c.Bytes + c.Files*4096 }
	slices.SortFunc(all, func(a, b problems.StoppedContainer) int {
		return cmp.Or(cmp.Compare(weight(b), weight(a)), cmp.Compare(a.Name, b.Name))
	})
	return all
}
