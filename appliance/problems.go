package appliance

import (
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/problems"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/appliance/membership/managerrole"
	"skep/appliance/nodefile"
	"skep/appliance/notify"
	"skep/appliance/status"
	"skep/appliance/volumehost"
	"skep/exec/containers"
	"skep/exec/tasks"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/pki/identity"
)

// machine returns the facts that `skep status` derives this node's problems from.
func (n *node) machine() problems.Machine {
	// A disk that hangs must not keep the node from reporting just that.
	m := n.files.Get(n.readFiles)
	m.Name = n.host.Name()
	m.Image = n.system != nil
	m.KernelDate = hostos.KernelDate()
	m.Rehearsal = n.membership.Rehearsal()
	m.Unreached = n.network.Plane.Unreached()
	m.Alone = n.reporter.Isolated()
	m.Disks = n.growth.Foresee(n.disks.List())
	m.Accepted = n.reporter.Accepted()
	m.Cgroups = status.NoCgroups()
	m.BrokenCDI = n.host.Devices().Broken
	m.System = slices.Concat(n.flaws.Problems(), hostos.Problems(), addresses(n).Problems(), n.network.Proxy.Problems(), n.imageCopies.Problems(), m.System)
	m.Clocks = n.clocks.Ahead()
	m.Fallbacks = fallbacksOf(n.tasks)
	m.OldImages = n.room.Failure()
	m.Gossip = n.gossip.Failure()
	m.Foreign = n.gossip.Foreign()
	m.DataPort = n.network.Plane.TakenPort()
	m.Address = n.lackedAddress()
	m.Routing = n.links.routingFacts()
	m.LostManagers = n.membership.UnreachedManagers()
	m.RelayedManagers = n.network.Plane.RelayedManagers()
	m.SlowWrite = n.membership.SlowDisk()
	m.Certificate = certificateOf(n.keys.State())
	return m
}

// readFiles returns the facts for which a disk is read, or a lock taken that is held during writes.
func (n *node) readFiles() problems.Machine {
	return problems.Machine{
		Damaged:  n.dir.Damaged(),
		Earlier:  n.dir.Glob(managerrole.EarlierPrefix + "*"),
		System:   slices.Concat(migrateProblems(n), n.access.Problems(n.front.Admits), n.nextBoot.Problems()),
		Strays:   n.volumes.Strays(),
		Diverged: divergedVolumes(n.volumes),
		Losses:   volumeLosses(n.volumeHost),
		Lost:     slices.Concat(n.lost, n.containers.Warnings()),
		Unsent:   n.containers.LogProblems(),
		Killed:   n.containers.OutOfMemory(),
		Pulls:    n.pulls.List(time.Now(), n.images.Complete),

		Snapshots:    snapshotsOf(n.volumeHost.MirrorHealth()),
		MissedWrites: n.volumeHost.MissedWrites(time.Now()),
		DockerMounts: dockerMounts(n.containers),
		AuditSize:    n.audits.size(),
	}
}

func dockerMounts(e *containers.Engine) (all []problems.DockerMount) {
	for _, m := range e.MisleadingMounts() {
		all = append(all, problems.DockerMount(m))
	}
	return all
}

// watchDisks watches the file systems with the node's data until ctx ends.
func (n *node) watchDisks(ctx context.Context) error {
	n.disks.Logger = n.logger.With("part", "disks")
	n.disks.Changed = func() { describeAgain(n) }
	n.disks.IsLow = func(was bool) bool { return n.unlocked.Load() && n.room.IsLow(n.dir.Join("images"), was) }
	n.disks.Folders = func() []string {
		if !n.unlocked.Load() {
			return nil
		}
		return n.containers.LastingFolders()
	}
	err := n.disks.Run(ctx)
	if errors.Is(err, status.ErrVolumesReturned) {
		return errors.Join(err, nodefile.ErrRestart)
	}
	return err
}

// describeAgain sends the managers the node's description, if it has changed.
func describeAgain(n *node) {
	if n.unlocked.Load() {
		n.membership.Refresh()
	}
}

func fallbacksOf(x *tasks.Executor) (all []problems.Fallback) {
	for _, f := range x.Fallbacks() {
		all = append(all, problems.Fallback(f))
	}
	return all
}

// divergedVolumes returns the volumes that were set aside.
func divergedVolumes(s *volumes.Store) (list []problems.Diverged) {
	from := maps.Clone(s.Diverged())
	// One without data has nothing that its volume could lack.
	maps.DeleteFunc(from, func(name, _ string) bool { return volumehost.Vacant(s.Path(name)) })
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
func (n *node) lackedAddress() *problems.Address {
	a, lacked := n.membership.LackedAddress()
	if !lacked {
		return nil
	}
	p := &problems.Address{Advertised: a.Advertised, Instead: a.Instead, Other: a.Other, Card: a.Card, Fixed: a.Fixed, InFile: a.InFile}
	if !upgrade.OnImage() { // there the node reads a copy
		p.File = n.dir.NodeFile()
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

func snapshotsOf(byVolume map[string]treesync.Health) (all []problems.Snapshots) {
	for _, name := range slices.Sorted(maps.Keys(byVolume)) {
		h := byVolume[name]
		all = append(all, problems.Snapshots{Volume: name, Freeze: h.Freeze, MaxPause: h.MaxPause, Cause: h.Cause, Cure: h.Cure})
	}
	return all
}

// newReporter returns the part that sends this node's problems to the leader.
func (n *node) newReporter() *status.Reporter {
	directories := new(status.HostPaths)
	return &status.Reporter{
		Session: func() status.Session {
			s := n.membership.Stats()
			if s == nil {
				return status.Session{}
			}
			return status.Session{Member: true, Connected: s.Connected, Count: s.Sessions}
		},
		Find: func(ctx context.Context) []problems.Problem {
			return problems.Own(problems.Facts{
				Now: time.Now(), Info: n.membership.Info(ctx), Network: new(n.network.Plane.Health(ctx)), Machine: n.machine(),
				Memory: &n.reports.Memory,
			})
		},
		Send: func(ctx context.Context, r *status.Report) (*status.Receipt, error) {
			receipt, err := n.reports.Send(ctx, r)
			if err == nil {
				_ = n.revoked.Add(receipt.Revoked) // they hold, and are saved with the next receipt
				n.access.Expect(receipt.Users)
			}
			return receipt, err
		},
		HasVolume: func(ctx context.Context, name string) bool {
			if n.disks.Expected.Missing(name) != "" {
				return true // it may return with its disk
			}
			if filepath.IsAbs(name) {
				return !directories.Gone(ctx, dockerPaths(n).Source(name))
			}
			return !directories.Lacks(ctx, name, func() bool { return !n.hasVolume(ctx, name) })
		},
		Logger: n.logger.With("part", "reports"),
	}
}

func (n *node) startsFile() status.StartsFile {
	return status.StartsFile{Path: n.dir.Join("problems"), Memory: &n.reports.Memory, Logger: n.logger}
}

func (n *node) hasVolume(ctx context.Context, name string) bool {
	_, err := n.volumes.Inspect(ctx, name)
	return !errdefs.IsNotFound(err)
}

// notifierOf returns the part that posts the swarm's problems.
func notifierOf(n *node) *notify.Service {
	return &notify.Service{
		Name: n.host.Name,
		Role: func() (leads, hasLeader bool) {
			s := n.membership.Stats()
			if s == nil || s.Raft == nil {
				return false, false
			}
			return s.Raft.Leading, s.Raft.HasLeader
		},
		Facts:  func(ctx context.Context) problems.Facts { return n.api.Facts(ctx, n.membership.Info(ctx)) },
		Logger: n.logger.With("part", "notify"),
	}
}
