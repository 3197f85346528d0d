package appliance

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"skep/admin/problems"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/appliance/membership/managerrole"
	"skep/appliance/migrateapi"
	"skep/appliance/nodeapi"
	"skep/appliance/nodefile"
	"skep/appliance/notify"
	"skep/appliance/openports"
	"skep/appliance/status"
	"skep/appliance/volumehost"
	"skep/exec/containers"
	"skep/exec/tasks"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/pki/identity"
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
	files   status.LastKnown[problems.Machine]
	stopped status.LastKnown[[]problems.StoppedContainer]
	bypass  openports.Bypass
	clocks  status.ClockOffsets
	// reporter sends the node's problems to the leader, through reports.
	reporter *status.Reporter
	reports  *status.Exchange
}

// facts returns the facts that `skep status` derives this node's problems from.
func (d *diagnosis) facts() problems.Machine {
	// A disk that hangs must not keep the node from reporting just that.
	m := d.files.Get(d.readFiles)
	m.Name = d.machine.host.Name()
	m.Image = d.machine.system != nil
	m.KernelDate = hostos.KernelDate()
	m.Rehearsal = d.member.membership.Rehearsal()
	m.Unreached = d.network.Plane.Unreached()
	m.Alone = d.reporter.Isolated()
	m.Disks = d.disks()
	m.Accepted = d.reporter.Accepted()
	m.Cgroups = status.NoCgroups()
	m.BrokenCDI = d.machine.host.Devices().Broken
	m.System = slices.Concat(d.machine.flaws.Problems(), hostos.Problems(), d.addresses().Problems(), d.network.Proxy.Problems(), d.images.copies.Problems(), m.System)
	m.System = append(m.System, d.bypass.Problems(&openports.Survey{Name: d.machine.host.Name, Own: d.network.Own, Plane: d.network.Plane})...)
	m.Clocks = d.clocks.Ahead()
	m.Fallbacks = fallbacksOf(d.workloads.tasks)
	m.OldImages = d.machine.room.Failure()
	m.Gossip = d.network.Gossip.Failure()
	m.Foreign = d.network.Gossip.Foreign()
	m.DataPort = d.network.Plane.TakenPort()
	m.Address = d.lackedAddress()
	m.Routing = d.machine.links.routingFacts()
	m.LostManagers = d.member.membership.UnreachedManagers()
	m.OtherSwarms = d.member.membership.OtherSwarms()
	m.RelayedManagers = d.network.Plane.RelayedManagers()
	m.SlowWrite = d.member.membership.SlowDisk()
	m.RecoveryAdvice = d.member.membership.Recovery().Advice()
	m.Certificate = certificateOf(d.member.keys.State())
	return m
}

// readFiles returns the facts for which a disk is read, or a lock taken that is held during writes.
func (d *diagnosis) readFiles() problems.Machine {
	return problems.Machine{
		Damaged:  d.machine.dir.Damaged(),
		Earlier:  d.machine.dir.Glob(managerrole.EarlierPrefix + "*"),
		System:   slices.Concat(migrateapi.Problems(d.machine.dir.Join("migrate")), d.admission.access.Problems(d.front.Admits), d.machine.nextBoot.Problems()),
		Strays:   d.workloads.volumes.Strays(),
		Diverged: divergedVolumes(d.workloads.volumes, d.workloads.volumeHost),
		Losses:   volumeLosses(d.workloads.volumeHost),
		Lost:     slices.Concat(d.machine.lost, d.workloads.containers.Warnings()),
		Unsent:   d.workloads.containers.LogProblems(),
		Killed:   d.workloads.containers.OutOfMemory(),
		Failing:  failingOf(d.workloads.containers),
		Pulls:    d.images.pulls.List(time.Now(), d.images.store.Complete),

		MirrorShortages: shortagesOf(d.workloads.volumeHost.MirrorShortages(time.Now())),
		Snapshots:       snapshotsOf(d.workloads.volumeHost.MirrorHealth()),
		MissedWrites:    d.workloads.volumeHost.MissedWrites(time.Now()),
		DockerMounts:    dockerMounts(d.workloads.containers),
		AuditSize:       d.audits.size(),
	}
}

func failingOf(e *containers.Engine) (all []problems.Failing) {
	for _, f := range e.Failing() {
		all = append(all, problems.Failing{
			Name: f.Name, IsService: f.Service != "", Spec: f.Spec, Elsewhere: f.Elsewhere,
			Killed: f.Killed, Limit: f.Limit, Cause: f.Cause, GaveUp: f.GaveUp,
			Since: f.Since, Last: f.At, Until: f.At.Add(f.Quiet),
		})
	}
	return all
}

func dockerMounts(e *containers.Engine) (all []problems.DockerMount) {
	for _, m := range e.MisleadingMounts() {
		all = append(all, problems.DockerMount(m))
	}
	return all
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

func fallbacksOf(x *tasks.Executor) (all []problems.Fallback) {
	for _, f := range x.Fallbacks() {
		all = append(all, problems.Fallback(f))
	}
	return all
}

// divergedVolumes returns the volumes that were set aside.
func divergedVolumes(s *volumes.Store, host *volumehost.Host) (list []problems.Diverged) {
	from := maps.Clone(s.Diverged())
	// One without data has nothing that its volume could lack.
	maps.DeleteFunc(from, func(name, _ string) bool { return host.HasNoData(s.Path(name)) })
	for _, name := range slices.Sorted(maps.Keys(from)) {
		list = append(list, problems.Diverged{Name: name, From: from[name], Path: s.Path(name), Replaced: s.Replaced(name)})
	}
	return list
}

func volumeLosses(h *volumehost.Host) (list []problems.Loss) {
	for _, l := range h.Losses() {
		list = append(list, problems.Loss(l))
	}
	return list
}

// lackedAddress returns nil if the machine has the address that the node advertises.
func (d *diagnosis) lackedAddress() *problems.Address {
	a, lacked := d.member.membership.LackedAddress()
	if !lacked {
		return nil
	}
	p := &problems.Address{Advertised: a.Advertised, Instead: a.Instead, Other: a.Other, Card: a.Card, Fixed: a.Fixed, InFile: a.InFile}
	if !upgrade.OnImage() { // there the node reads a copy
		p.File = d.machine.dir.NodeFile()
	}
	return p
}

// certificateOf returns the node's certificate, valid or expired; nil if it has none.
func certificateOf(s identity.State) *x509.Certificate {
	cert, _, err := s.TLS()
	if err != nil {
		return nil
	}
	return cert.Leaf
}

func shortagesOf(found []volumehost.MirrorShortage) (all []problems.MirrorShortage) {
	for _, s := range found {
		all = append(all, problems.MirrorShortage(s))
	}
	return all
}

func snapshotsOf(byVolume map[string]treesync.Health) (all []problems.Snapshots) {
	for _, name := range slices.Sorted(maps.Keys(byVolume)) {
		h := byVolume[name]
		all = append(all, problems.Snapshots{Volume: name, Freeze: h.Freeze, MaxPause: h.MaxPause, Cause: h.Cause, Cure: h.Cure})
	}
	return all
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
			return problems.Own(problems.Facts{
				Now: time.Now(), Info: d.member.membership.Info(ctx), Network: new(d.network.Plane.Health(ctx)), Machine: d.facts(),
				Memory: &d.reports.Memory,
			})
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
