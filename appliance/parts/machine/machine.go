// Package machine is the part of a node that needs no keys: its node file, its data directory, its disks and its system.
package machine

import (
	"context"
	"log/slog"
	"os"

	"skep/admin/config"
	"skep/appliance/boot/seed"
	"skep/appliance/datadir"
	"skep/appliance/hostos"
	"skep/appliance/membership"
	"skep/appliance/metadata"
	"skep/appliance/nextboot"
	"skep/appliance/nodefile"
	"skep/appliance/parts"
	"skep/appliance/status"
	"skep/exec/containers/record"
	"skep/exec/room"
	"skep/net/link"
	"skep/pki/identity"
)

// Machine has what a node knows without its keystore: its file, its data directory, its disks and its system.
type Machine struct {
	Build Build
	// Config is the configuration that the process started with, file the one in effect.
	Config *config.Config
	File   *nodefile.File
	Flaws  nodefile.Flaws
	Logger *slog.Logger

	Dir       *datadir.Dir
	PreUnlock *identity.PreUnlockIdentity
	// Lost names the damaged files that the node replaced at its start.
	Lost     []string
	Host     *status.Host
	Links    Links
	NextBoot *nextboot.Checker
	System   *hostos.System  // nil unless the machine runs the OS image
	Metadata *metadata.Guard // nil unless cloud-init has set up Skep
	Shutdown hostos.Shutdown
	Disks    status.Disks
	// Room deletes spare data from a disk that fills up, and growth foresees when that will not be enough.
	Room   *room.Owner
	Growth status.Growth
}

// Build describes the binary.
type Build struct {
	Version, Commit string
	// UpdateKey is the public key that updates of the OS image are signed with, or empty.
	UpdateKey string
}

// New returns a machine of which nothing is open yet.
func New(cfg *config.Config, build Build, logger *slog.Logger) *Machine {
	m := &Machine{Build: build, Config: cfg, Room: room.NewOwner(logger.With("part", "room")), Logger: logger}
	m.Metadata = metadata.New(os.DirFS("/var/lib/cloud/instance"), seed.Cloud{Platform: seed.Detect(os.DirFS("/sys/class/dmi/id"))}, logger)
	m.Flaws = nodefile.Flaws{Unused: func() string { return m.File.Problem() }, Logger: logger}
	m.Links.logger = logger
	return m
}

// Loops returns the loops of an unlocked node that free disk space, and predict when the disks will be full.
func (m *Machine) Loops() []parts.Loop {
	return []parts.Loop{parts.NewLoop("room", m.Room.Run), parts.NewLoop("growth", m.Growth.Run)}
}

// Close closes what is open.
func (m *Machine) Close() {
	if m.PreUnlock != nil {
		m.LogClose("pre-unlock identity", m.PreUnlock.Close())
	}
	if m.Dir != nil {
		m.LogClose("data directory", m.Dir.Close())
	}
}

// OpenDir locks the data directory.
func (m *Machine) OpenDir(context.Context) (err error) {
	if err = nextboot.CheckDataDir(m.Config.DataDir); err != nil {
		return err
	}
	if m.Dir, err = datadir.Open(m.Config.DataDir); err != nil {
		return err
	}
	m.Links.scope = m.Dir.Scope()
	m.Disks.DataDir = m.Dir.Path()
	m.Shutdown.SetAnnouncer(m.AnnounceEnd)
	return nil
}

// OpenPreUnlock opens what the node needs to serve its operator before it is unlocked.
func (m *Machine) OpenPreUnlock(context.Context) (err error) {
	if m.PreUnlock, err = identity.OpenPreUnlock(m.Dir.Path()); err != nil {
		return err
	}
	if lost := m.PreUnlock.Lost(); lost != "" {
		m.Logger.Warn("replaced a damaged file at startup", "lost", lost)
		m.Lost = append(m.Lost, lost)
	}
	m.showFingerprint()
	m.Host, err = status.ReadHost(status.Build{Version: m.Build.Version, Commit: m.Build.Commit}, m.Dir.Path(), m.Config)
	return err
}

// AddRemedy adds to the node's last error what the operator can do.
func (m *Machine) AddRemedy(err error) error {
	if m.Dir == nil {
		return err
	}
	return membership.WayOut(err, m.Dir.Join("raft"))
}

// LogClose logs the error, if any, from closing a component.
func (m *Machine) LogClose(part string, err error) {
	if err != nil {
		m.Logger.Warn("could not close a component", "part", part, "err", err)
	}
}

// LeaveWithoutKey takes a locked node out of its swarm when the unlock key is lost. It deletes the files that cannot
// be decrypted without that key, and so are useless: the swarm's state, the audit log and the containers'
// configurations. The engine later removes those containers, including standalone ones. It returns a new, empty
// keystore.
func (m *Machine) LeaveWithoutKey() (*identity.Keystore, error) {
	m.Logger.Warn("leaving the locked swarm without the unlock key")
	if err := record.Discard(m.Dir.Join("containers")); err != nil {
		return nil, err
	}
	for _, name := range []string{"raft", "tasks", "networks", "networks-7", "audit"} {
		if err := os.RemoveAll(m.Dir.Join(name)); err != nil {
			return nil, err
		}
	}
	return identity.Abandon(m.Dir.Path())
}

// Tunnel returns the network namespace of WireGuard between the nodes.
func (m *Machine) Tunnel() link.Tunnel { return link.TunnelIn(m.Dir.Join("run")) }
